//! A PostgreSQL server shared by all tests of one program. It uses the binaries that Debian installs.

#![expect(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "a panic here is a test's report"
)]

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// How long the server may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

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
    /// The server, started when first asked for. None without an installed PostgreSQL, which in CI is an error.
    #[must_use]
    pub fn shared() -> Option<&'static Self> {
        static SERVER: OnceLock<Option<Server>> = OnceLock::new();
        SERVER
            .get_or_init(|| Self::start(&std::env::temp_dir(), "fsync=off"))
            .as_ref()
    }

    /// Starts a server with `fsync` on and its data below `dir`. For benchmarks.
    #[must_use]
    pub fn durable(dir: &Path) -> Option<Self> {
        Self::start(dir, "fsync=on")
    }

    fn start(dir: &Path, fsync: &str) -> Option<Self> {
        let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let Some(programs) = versions.map(|version| version.path().join("bin")).max() else {
            assert!(std::env::var_os("CI").is_none(), "PostgreSQL is not installed");
            eprintln!("PostgreSQL is not installed: only SQLite is tested");
            return None;
        };
        let dir = tempfile::tempdir_in(dir).unwrap().keep();
        let server = Self {
            programs,
            dir,
            databases: AtomicU32::new(0),
            watchdog: Mutex::default(),
        };
        server.own_the_folder();
        let data = server.dir.join("data");
        let initialised = server
            .program("initdb")
            .args(["--auth=trust", "--username=test", "--no-sync", "-D"])
            .arg(&data)
            .output();
        let initialised = initialised.unwrap();
        assert!(initialised.status.success(), "{initialised:?}");
        // Listen on a Unix socket only, because a TCP port could be in use.
        let postgres = server.program("postgres");
        let child = Command::new("sh")
            .args(["-c", WATCHDOG, "watchdog"])
            .arg(postgres.get_program())
            .args(postgres.get_args())
            .args([
                "-c",
                "listen_addresses=",
                "-c",
                fsync,
                "-c",
                "max_connections=200",
                "-k",
            ])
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
        let path = self.programs.join(name);
        if !is_root() {
            return Command::new(path);
        }
        let mut command = Command::new("setpriv");
        command
            .args(["--reuid=postgres", "--regid=postgres", "--clear-groups"])
            .arg(path)
            .current_dir("/");
        command
    }

    fn sql(&self, statement: &str) -> bool {
        let mut psql = self.program("psql");
        psql.args(["-U", "test", "-d", "postgres", "-h"])
            .arg(&self.dir)
            .args(["-c", statement]);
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

    /// The socket that it listens on.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.dir.join(".s.PGSQL.5432")
    }
}

fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
