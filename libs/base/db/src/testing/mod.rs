//! A PostgreSQL server shared by all tests of one program. It uses the binaries that Debian installs.

#![expect(clippy::unwrap_used, reason = "a panic here is a test's report")]

mod link;
mod publication;

pub use link::{Counts, Link};
pub use publication::{PUBLISH, check_under_publication};

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// How long the server may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Where Debian installs PgBouncer.
const PGBOUNCER: &str = "/usr/sbin/pgbouncer";

/// A script that runs the server until stdin closes, which happens however the test program ends. Then it deletes the data.
const WATCHDOG: &str = r#"
"$@" </dev/null >"$DIR/server.log" 2>&1 &
server=$!
read -r _
kill -s QUIT "$server"
wait
rm -rf "$DIR"
"#;

/// The server. It ends with the test program, and its data are deleted.
#[derive(Debug)]
pub struct Server {
    programs: PathBuf,
    dir: PathBuf,
    databases: AtomicU32,
    watchdog: Mutex<Option<Child>>,
}

impl Server {
    /// The server, started when first asked for. None without an installed PostgreSQL.
    #[must_use]
    pub fn shared() -> Option<&'static Self> {
        static SERVER: OnceLock<Option<Server>> = OnceLock::new();
        SERVER.get_or_init(|| Self::start(&std::env::temp_dir(), "fsync=off")).as_ref()
    }

    /// Starts another server, for a test that changes its settings.
    #[must_use]
    pub fn separate() -> Option<Self> {
        Self::start(&std::env::temp_dir(), "fsync=off")
    }

    /// Starts a server with `fsync` on and its data below `dir`. For benchmarks.
    #[must_use]
    pub fn durable(dir: &Path) -> Option<Self> {
        Self::start(dir, "fsync=on")
    }

    fn start(dir: &Path, fsync: &str) -> Option<Self> {
        let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let programs = versions.map(|version| version.path().join("bin")).max()?;
        let dir = tempfile::tempdir_in(dir).unwrap().keep();
        let server = Self { programs, dir, databases: AtomicU32::new(0), watchdog: Mutex::default() };
        server.own_the_folder();
        let data = server.dir.join("data");
        let initialised =
            server.program("initdb").args(["--auth=trust", "--username=test", "--no-sync", "-D"]).arg(&data).output();
        let initialised = initialised.unwrap();
        assert!(initialised.status.success(), "{initialised:?}");
        // Listen on a Unix socket only, because a TCP port could be in use.
        let postgres = server.program("postgres");
        let child = Command::new("sh")
            .args(["-c", WATCHDOG, "watchdog"])
            .arg(postgres.get_program())
            .args(postgres.get_args())
            .args(["-c", "listen_addresses=", "-c", fsync, "-c", "max_connections=200", "-k"])
            .arg(&server.dir)
            .arg("-D")
            .arg(&data)
            .env("DIR", &server.dir)
            .current_dir("/")
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        *server.watchdog.lock().unwrap() = Some(child);
        let begun = Instant::now();
        while !server.sql("SELECT 1") {
            assert!(begun.elapsed() < START_TIMEOUT, "PostgreSQL did not start");
            std::thread::sleep(Duration::from_millis(50));
        }
        Some(server)
    }

    /// PostgreSQL refuses to run as root.
    fn own_the_folder(&self) {
        if is_root() {
            let owned = Command::new("chown").arg("postgres").arg(&self.dir).status().unwrap();
            assert!(owned.success());
        }
    }

    fn program(&self, name: &str) -> Command {
        // An absolute path replaces the folder.
        let path = self.programs.join(name);
        if !is_root() {
            return Command::new(path);
        }
        let mut command = Command::new("setpriv");
        command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]).arg(path).current_dir("/");
        command
    }

    fn sql(&self, statement: &str) -> bool {
        let mut psql = self.program("psql");
        psql.args(["-U", "test", "-d", "postgres", "-h"]).arg(&self.dir).args(["-c", statement]);
        psql.output().unwrap().status.success()
    }

    /// Creates a database and returns its URL.
    #[must_use]
    pub fn new_database(&self) -> String {
        let name = format!("test_{}", self.databases.fetch_add(1, Ordering::Relaxed));
        assert!(self.sql(&format!("CREATE DATABASE {name}")));
        let folder = self.dir.to_string_lossy().replace('/', "%2F");
        format!("postgres://test@{folder}/{name}")
    }

    /// Runs a statement as the administrator, in the database that `url` names. Returns its output.
    pub fn administer(&self, url: &str, statement: &str) -> String {
        let mut psql = self.program("psql");
        let output = psql.args(["-At", "-d", url, "-c", statement]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Starts PgBouncer in transaction mode in front of this server, with further lines of `settings`. None if it is not
    /// installed.
    #[must_use]
    pub fn pooler(&self, settings: &str) -> Option<Pooler> {
        if !Path::new(PGBOUNCER).exists() {
            return None;
        }
        // The port only names its socket, which lies beside the server's.
        let port = 6_000 + self.databases.fetch_add(1, Ordering::Relaxed);
        let (dir, file) = (self.dir.display(), self.dir.join(format!("pgbouncer-{port}.ini")));
        let text = format!(
            "[databases]\n* = host={dir} user=test\n[pgbouncer]\nunix_socket_dir = {dir}\nlisten_port = {port}\n\
             auth_type = any\npool_mode = transaction\n{settings}\n"
        );
        std::fs::write(&file, text).unwrap();
        let process = self.program(PGBOUNCER).arg("-q").arg(&file).spawn().unwrap();
        let pooler = Pooler { process, port };
        let begun = Instant::now();
        while UnixStream::connect(self.dir.join(format!(".s.PGSQL.{port}"))).is_err() {
            assert!(begun.elapsed() < START_TIMEOUT, "PgBouncer did not start");
            std::thread::sleep(Duration::from_millis(20));
        }
        Some(pooler)
    }

    /// The socket that it listens on.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.dir.join(".s.PGSQL.5432")
    }
}

/// A PgBouncer. It ends when this is dropped.
#[derive(Debug)]
pub struct Pooler {
    process: Child,
    port: u32,
}

impl Pooler {
    /// The URL that reaches the database of [`Server::new_database`] through the pooler.
    #[must_use]
    pub fn url(&self, direct: &str) -> String {
        let (server, database) = direct.rsplit_once('/').unwrap();
        format!("{server}:{}/{database}", self.port)
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
