//! Kills programs at random. Each kind has its own rate, and all run at the same time. The seed determines the choices.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use bus::testing::Broker;
use domain::drone::Drone;
use domain::keys;
use kv_client::Kv;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::report;
use crate::process::Process;

/// Number of drones in the system.
const DRONES: u32 = 18;
/// How long a drone stays silent, in seconds. In most cases this is long enough for it to count as lost.
const SILENT_SEC: Range<f64> = 4.0..14.0;

/// The rate and length of one kind of fault.
#[derive(Debug, Clone)]
struct Timing {
    /// Time before the next fault, in milliseconds.
    pause_ms: Range<u64>,
    /// Length of a fault, in milliseconds.
    down_ms: Range<u64>,
}

const DISPATCHERS: Timing = Timing { pause_ms: 1_000..8_000, down_ms: 100..4_000 };
const FLEET: Timing = Timing { pause_ms: 3_000..9_000, down_ms: 100..3_000 };
const STORES: Timing = Timing { pause_ms: 3_000..9_000, down_ms: 300..4_000 };
const RABBIT: Timing = Timing { pause_ms: 5_000..15_000, down_ms: 500..4_000 };
const SILENCE: Timing = Timing { pause_ms: 2_000..9_000, down_ms: 0..1 };

/// The programs that may be killed.
pub(super) struct Victims {
    pub(super) dispatchers: Vec<Process>,
    pub(super) drones: Vec<Process>,
    pub(super) stores: Vec<Process>,
    pub(super) broker: Broker,
}

/// The same programs after the faults. All are running again.
#[derive(Default)]
pub(super) struct Survivors {
    /// How often each kind was killed.
    pub(super) killed: BTreeMap<String, u32>,
    _processes: Vec<Process>,
    _broker: Option<Broker>,
}

/// Causes faults until [`Self::end`].
pub(super) struct Faults {
    tasks: JoinSet<Result<Survivors, String>>,
    stop: watch::Sender<bool>,
}

impl Faults {
    pub(super) fn start(victims: Victims, kv: Kv, seed: u64, begun: Instant) -> Self {
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        let mut number = 0;
        let mut task_with = |timing: &Timing| {
            number += 1;
            FaultTask {
                // Keeps these random numbers different from those of the customers.
                rng: StdRng::seed_from_u64(seed.wrapping_mul(1_000).wrapping_add(number)),
                timing: timing.clone(),
                stopped: stopped.clone(),
                begun,
            }
        };
        tasks.spawn(task_with(&DISPATCHERS).kill("dispatcher", victims.dispatchers, true));
        tasks.spawn(task_with(&FLEET).kill("drone-sim", victims.drones, false));
        tasks.spawn(task_with(&STORES).kill("kvstore", victims.stores, false));
        tasks.spawn(task_with(&RABBIT).kill_broker(victims.broker));
        tasks.spawn(task_with(&SILENCE).silence(kv));
        Self { tasks, stop }
    }

    /// Ends the faults. Returns all programs once they run again.
    ///
    /// # Errors
    /// A program that did not start again.
    pub(super) async fn end(mut self) -> Result<Survivors, String> {
        // There is no receiver only if all tasks have failed. The error is reported below.
        let _ = self.stop.send(true);
        let mut all = Survivors::default();
        while let Some(ended) = self.tasks.join_next().await {
            let some = ended.map_err(|error| error.to_string())??;
            all.killed.extend(some.killed);
            all._processes.extend(some._processes);
            all._broker = all._broker.or(some._broker);
        }
        Ok(all)
    }
}

/// Causes one kind of fault from time to time.
struct FaultTask {
    rng: StdRng,
    timing: Timing,
    stopped: watch::Receiver<bool>,
    begun: Instant,
}

impl FaultTask {
    /// Waits for a random time in `range`. Returns false if the faults are to end.
    async fn pause(&mut self, range: Range<u64>) -> bool {
        let duration = Duration::from_millis(self.rng.random_range(range));
        // This fails only when everything is over, which also means the end.
        tokio::time::timeout(duration, self.stopped.wait_for(|stopped| *stopped)).await.is_err()
    }

    fn log(&self, what: &str) {
        report(&format!("{:7.1} s  {what}", self.begun.elapsed().as_secs_f64()));
    }

    /// Kills one process at a time, or sometimes all of them if `together` allows it.
    async fn kill(mut self, name: &str, mut processes: Vec<Process>, together: bool) -> Result<Survivors, String> {
        let mut count = 0;
        while self.pause(self.timing.pause_ms.clone()).await {
            let choices = processes.len() + usize::from(together);
            let chosen = self.rng.random_range(0..choices);
            let is_hit = |number: usize| chosen == number || chosen == choices - 1 && together;
            for (number, process) in processes.iter_mut().enumerate().filter(|(number, _)| is_hit(*number)) {
                self.log(&format!("{name} {number} is killed"));
                tokio::task::block_in_place(|| process.kill());
                count += 1;
            }
            // A killed process is always started again, even if the faults are to end.
            self.pause(self.timing.down_ms.clone()).await;
            for (number, process) in processes.iter_mut().enumerate().filter(|(number, _)| is_hit(*number)) {
                tokio::task::block_in_place(|| process.start_again());
                self.log(&format!("{name} {number} runs again"));
            }
        }
        Ok(Survivors { killed: BTreeMap::from([(format!("× {name}"), count)]), _processes: processes, _broker: None })
    }

    /// Kills the broker, or stops it properly.
    async fn kill_broker(mut self, mut broker: Broker) -> Result<Survivors, String> {
        let mut count = 0;
        while self.pause(self.timing.pause_ms.clone()).await {
            let is_graceful = self.rng.random_bool(0.3);
            self.log(if is_graceful { "RabbitMQ is stopped" } else { "RabbitMQ is killed" });
            tokio::task::block_in_place(|| if is_graceful { broker.stop() } else { broker.kill() });
            count += 1;
            self.pause(self.timing.down_ms.clone()).await;
            // All programs must work without the broker for as long as it is down, even for ever: on an overloaded machine it may not come
            // back in time.
            loop {
                match tokio::task::block_in_place(|| broker.start_again()) {
                    Ok(()) => break self.log("RabbitMQ runs again"),
                    Err(why) => self.log(&why),
                }
                if !self.pause(self.timing.pause_ms.clone()).await {
                    break;
                }
            }
        }
        Ok(Survivors {
            killed: BTreeMap::from([("× RabbitMQ".to_owned(), count)]),
            _processes: Vec::new(),
            _broker: Some(broker),
        })
    }

    /// Silences a drone for a while: none of its messages arrive.
    async fn silence(mut self, kv: Kv) -> Result<Survivors, String> {
        let mut count = 0;
        while self.pause(self.timing.pause_ms.clone()).await {
            let id = format!("drone-{}", self.rng.random_range(1..=DRONES));
            let span_sec = self.rng.random_range(SILENT_SEC);
            // If the write fails, because the KV is down or the fleet changed the record, try the next drone.
            if let Ok(Some(found)) = kv.get::<Drone>(&keys::drone(&id)).await {
                let mut drone = found.value;
                drone.freeze_until = Some(clock::unix_sec() + span_sec);
                let swap = kv.cas_version(&found.key, Some(&found.version), &drone, None).await;
                if swap.is_ok_and(|swap| swap.is_done()) {
                    count += 1;
                    self.log(&format!("{id} is silent for {span_sec:.1} s"));
                }
            }
        }
        Ok(Survivors { killed: BTreeMap::from([("× a drone silent".to_owned(), count)]), ..Survivors::default() })
    }
}
