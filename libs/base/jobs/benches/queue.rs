//! How many jobs a second the queue takes and finishes, and how soon they start. `scripts/bench jobs`

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark's report")]

use std::future::Future;
use std::io::Write;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clock::Clock;
use db::testing::Server;
use db::{Database, DbError, Migrations, Transaction};
use jobs::queue::{NewJob, enqueue, settle};
use jobs::{Handler, Job, Next, Outcome, Priority, SettleError, Settled, Worker};
use outbound::tls::client_config;
use service::{Shutdown, Tasks};
use tokio::sync::{Notify, mpsc};
use uuid::Uuid;

const TABLES: Migrations = Migrations(&[jobs::queue::TABLES]);
const LANES: u64 = 100;
/// Callers that each add one job at a time.
const CALLERS: u64 = 64;
const SPAN: Duration = Duration::from_secs(10);
/// Jobs a second for the times until the start.
const RATE: u64 = 500;
const LATER_JOBS: u64 = 100_000;
const DAY_MS: i64 = 86_400_000;

/// Does nothing, and says when a job was begun.
struct Nothing {
    clock: Clock,
    begun: mpsc::UnboundedSender<i64>,
}

impl Handler for Nothing {
    type Result = ();

    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        let added_at: i64 = job.body.parse().unwrap();
        self.begun.send(self.clock.now() - added_at).unwrap();
        Box::pin(async {})
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        _: Option<&()>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        Ok((settle(tx, job, &Outcome::Done, now)?, Next::default()))
    }

    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
        settle(tx, job, &Outcome::Dead { error: reason.to_owned() }, now)
    }
}

/// A worker and its database.
struct Queue {
    db: Database,
    clock: Clock,
    wake: Arc<Notify>,
    tasks: Tasks,
    waits_ms: mpsc::UnboundedReceiver<i64>,
}

impl Queue {
    fn new(db: Database) -> Self {
        let (begun, waits_ms) = mpsc::unbounded_channel();
        let (clock, wake) = (Clock::system(), Arc::new(Notify::new()));
        let handler = Nothing { clock: clock.clone(), begun };
        let worker = Worker::new(db.clone(), Arc::new(handler), clock.clone(), Arc::clone(&wake));
        let tasks = Tasks::new(Shutdown::new());
        tasks.spawn("jobs", Duration::MAX, |beat, shutdown| worker.run(beat, shutdown));
        Self { db, clock, wake, tasks, waits_ms }
    }

    /// Adds a job in a transaction of its own.
    fn add(&self, number: u64) -> impl Future<Output = ()> + Send + 'static {
        let (now, wake, db) = (self.clock.now(), Arc::clone(&self.wake), self.db.clone());
        async move {
            db.write(move |tx| add(tx, number, now, now)).await.unwrap();
            wake.notify_one();
        }
    }

    /// Jobs a second, each added by a transaction of its own, run, and settled.
    async fn throughput(&mut self) -> f64 {
        let begun = Instant::now();
        let added = Arc::new(AtomicU64::new(0));
        let mut callers = Vec::new();
        for _ in 0..CALLERS {
            let (db, clock, wake, added) =
                (self.db.clone(), self.clock.clone(), Arc::clone(&self.wake), Arc::clone(&added));
            callers.push(tokio::spawn(async move {
                while begun.elapsed() < SPAN {
                    let (number, now) = (added.fetch_add(1, Ordering::Relaxed), clock.now());
                    db.write(move |tx| add(tx, number, now, now)).await.unwrap();
                    wake.notify_one();
                }
            }));
        }
        for caller in callers {
            caller.await.unwrap();
        }
        while self.waiting().await > 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let added = u32::try_from(added.load(Ordering::Relaxed)).unwrap();
        f64::from(added) / begun.elapsed().as_secs_f64()
    }

    /// Jobs that have not ended.
    async fn waiting(&self) -> i64 {
        let count = |tx: &mut dyn Transaction| {
            tx.query_one("SELECT count(*) FROM jobs WHERE due_at < $1", &[(i64::MAX / 2).into()])
        };
        self.db.read::<_, DbError>(count).await.unwrap()
    }

    /// The median and the 99th percentile of the times from adding a job to its start, in milliseconds, at [`RATE`].
    async fn waits(&mut self) -> (i64, i64) {
        while self.waits_ms.try_recv().is_ok() {}
        let mut beat = tokio::time::interval(Duration::from_secs(1) / u32::try_from(RATE).unwrap());
        let jobs = RATE * SPAN.as_secs();
        for number in 0..jobs {
            beat.tick().await;
            tokio::spawn(self.add(number));
        }
        let mut waits = Vec::new();
        for _ in 0..jobs {
            waits.push(self.waits_ms.recv().await.unwrap());
        }
        waits.sort_unstable();
        (waits[waits.len() / 2], waits[waits.len() * 99 / 100])
    }
}

fn add(tx: &mut dyn Transaction, number: u64, now: i64, due_at: i64) -> Result<(), DbError> {
    let job = NewJob {
        id: &Uuid::now_v7().to_string(),
        kind: "nothing",
        body: &now.to_string(),
        lane: &format!("lane-{}", number % LANES),
        priority: Priority::Normal,
        due_at,
        expires_at: i64::MAX,
    };
    enqueue(tx, &job)
}

/// Processor time of this process.
fn processor_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    // User and system time, in hundredths of a second.
    let ticks: u64 = fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}

/// What 99 % of syncs take at most, in milliseconds. A job waits for two commits before it starts, each with a sync.
fn sync_ms(dir: &Path) -> f64 {
    let mut file = tempfile::tempfile_in(dir).unwrap();
    let mut times: Vec<Duration> = Vec::new();
    for _ in 0..1_000 {
        file.write_all(&[0; 4096]).unwrap();
        let begun = Instant::now();
        file.sync_data().unwrap();
        times.push(begun.elapsed());
    }
    times.sort_unstable();
    times[times.len() * 99 / 100].as_secs_f64() * 1_000.0
}

async fn measure(name: &str, db: Database, dir: &Path) {
    let mut queue = Queue::new(db);
    println!("{name}: {:.0} jobs a second", queue.throughput().await);
    let (median, last) = queue.waits().await;
    println!(
        "{name}: at {RATE} a second, half of them start within {median} ms and 99 % within {last} ms; 99 % of syncs take up to {:.1} ms",
        sync_ms(dir)
    );
    let now = queue.clock.now();
    let later =
        move |tx: &mut dyn Transaction| (0..LATER_JOBS).try_for_each(|number| add(tx, number, now, now + DAY_MS));
    queue.db.write::<_, DbError>(later).await.unwrap();
    queue.wake.notify_one();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = processor_time();
    tokio::time::sleep(SPAN).await;
    let share = 100.0 * (processor_time() - before).as_secs_f64() / SPAN.as_secs_f64();
    println!("{name}: {LATER_JOBS} jobs that are due tomorrow cost {share:.1} % of a core");
    queue.tasks.stop().await;
}

#[tokio::main]
async fn main() {
    // Not in the folder for temporary files, which may be in memory.
    let dir = tempfile::tempdir_in(Path::new(env!("CARGO_TARGET_TMPDIR"))).unwrap();
    let sqlite = Database::sqlite(&dir.path().join("jobs.db"), TABLES).await.unwrap();
    measure("SQLite", sqlite, dir.path()).await;
    if let Some(server) = Server::durable(dir.path()) {
        let tls = client_config(None).unwrap();
        let postgres = Database::postgres(&server.new_database(), "bench", TABLES, tls).await;
        measure("PostgreSQL", postgres.unwrap(), dir.path()).await;
    }
}
