//! Runs one of our programs as a child process.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use test_support::Wait;
use test_support::speed::{self, HUNG_AFTER};
use tokio::net::TcpSocket;

/// How long a program may take to end after SIGTERM or Ctrl-C.
pub(crate) const STOP_WITHIN: Duration = Duration::from_secs(5);
/// After this time a program gives up its orderly stop, and exits as if it had succeeded. So a stop that takes this long has hung.
pub(crate) const FORCED_EXIT_AFTER: Duration = Duration::from_secs(10);
/// How often a condition is checked, at first and in a long wait.
const POLL_EVERY: Duration = Duration::from_millis(20);
const POLL_EVERY_MAX: Duration = Duration::from_millis(200);

/// The path of the program `name`, which was built together with this test.
pub(crate) fn program(name: &str) -> PathBuf {
    let test = std::env::current_exe().expect("a test has a path");
    // The programs are in target/PROFILE. Cargo does not promise how far below that a test is.
    let mut paths = test.ancestors().skip(1).map(|folder| folder.join(name));
    paths
        .find(|path| path.is_file())
        .unwrap_or_else(|| panic!("{name} is not built: run `cargo build --workspace --bins` first"))
}

/// Runs a command of `dronedispatch`. Returns all that it has printed, as an error if it has failed.
pub(crate) async fn dronedispatch(words: &[&str]) -> Result<String, String> {
    let output = tokio::process::Command::new(program("dronedispatch"))
        .args(words)
        .kill_on_drop(true)
        .output()
        .await
        .expect("it runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// A number from the environment.
pub(crate) fn setting<T: FromStr>(name: &str, default: T) -> T {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}={text:?} is not a number")),
        Err(_) => default,
    }
}

/// Sends a signal by its name, and returns whether that worked. It uses the shell's `kill`, because small systems have no such program.
pub(crate) fn signal(pid: u32, name: &str) -> bool {
    let output = Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).output();
    output.is_ok_and(|output| output.status.success())
}

/// A child process that is killed when it is dropped.
#[derive(Debug)]
pub(crate) struct KillOnDrop(pub(crate) Child);

impl KillOnDrop {
    fn kill(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }

    fn signal(&self, name: &str) {
        let pid = self.0.id();
        assert!(signal(pid, name), "kill -s {name} {pid}");
    }

    /// Sends a signal and waits for the end. Returns how long that took; fails with `what` if it hangs.
    fn stop_with(&mut self, signal: &str, within: Duration, what: &str) -> Duration {
        let begun = Instant::now();
        self.signal(signal);
        wait_until_blocking(within, what, || matches!(self.0.try_wait(), Ok(Some(_))));
        let took = begun.elapsed();
        assert!(took < within.max(FORCED_EXIT_AFTER), "{what}: only after {took:?}");
        took
    }

    /// Sends Ctrl-C and waits for a successful exit. Returns how long that took.
    pub(crate) fn interrupt(&mut self, within: Duration) -> Duration {
        let took = self.stop_with("INT", within, "Ctrl-C ends it");
        let status = self.0.wait().expect("it has ended");
        assert!(status.success(), "{status}");
        took
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A program and its environment, from which any number of processes can be started.
#[derive(Debug, Clone)]
pub(crate) struct Launch {
    /// The name of one of our programs, or an absolute path.
    pub(crate) program: String,
    settings: BTreeMap<String, String>,
}

impl Launch {
    pub(crate) fn new(program: &str, settings: &[(&str, &str)]) -> Self {
        let mut launch = Self { program: program.to_owned(), settings: BTreeMap::new() };
        launch.set(settings);
        launch
    }

    /// Adds settings. If one is given twice, the last value counts.
    pub(crate) fn set(&mut self, settings: &[(&str, &str)]) {
        self.settings.extend(settings.iter().map(|&(name, value)| (name.into(), value.into())));
    }

    /// Starts a server on a free port and waits until it reports the port.
    pub(crate) fn server(self) -> Process {
        let mut process = Process::start(self, Some("127.0.0.1:0"));
        process.addr = Some(process.read_address());
        process
    }

    fn spawn(&self, listen: Option<&str>) -> KillOnDrop {
        let child = Command::new(program(&self.program))
            .env("LOG", "warn")
            .envs(&self.settings)
            .envs(listen.map(|listen| ("LISTEN", listen)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn();
        KillOnDrop(child.unwrap_or_else(|error| panic!("cannot start {}: {error}", self.program)))
    }
}

/// A program that runs or has been killed. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) launch: Launch,
    /// The address it listens on. It stays the same after a restart.
    pub(crate) addr: Option<SocketAddr>,
    child: KillOnDrop,
    /// Holds the port while the program is down, or a program of another test could get it.
    reserved: Option<TcpSocket>,
    /// The addresses that it has reported after the first.
    more_addresses: Option<Mutex<mpsc::Receiver<SocketAddr>>>,
}

impl Process {
    /// Starts a server on a free port and waits until it reports the port.
    pub(crate) fn server(name: &str, settings: &[(&str, &str)]) -> Self {
        Launch::new(name, settings).server()
    }

    /// Starts another process with the same settings, on its own port.
    pub(crate) fn another(&self) -> Self {
        self.another_with(&[])
    }

    /// Like [`Self::another`], with some different settings.
    pub(crate) fn another_with(&self, own: &[(&str, &str)]) -> Self {
        let mut launch = self.launch.clone();
        launch.set(own);
        launch.server()
    }

    /// Starts a program that does not listen on a port.
    pub(crate) fn worker(name: &str, settings: &[(&str, &str)]) -> Self {
        let mut process = Self::start(Launch::new(name, settings), None);
        process.forward_stderr();
        process
    }

    fn start(launch: Launch, listen: Option<&str>) -> Self {
        Self { child: launch.spawn(listen), launch, addr: None, reserved: None, more_addresses: None }
    }

    /// Base URL of a server.
    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.addr.expect("a server has an address"))
    }

    /// Waits until a server reports one more port, and returns its URL.
    pub(crate) fn next_url(&self) -> String {
        let more_addresses = self.more_addresses.as_ref().expect("a server").lock().expect("not poisoned");
        format!("http://{}", more_addresses.recv_timeout(HUNG_AFTER).expect("a further port"))
    }

    /// Sends SIGKILL, so the program cannot clean up or flush.
    pub(crate) fn kill(&mut self) {
        self.child.kill();
        self.reserved = self.addr.and_then(reserve);
    }

    /// Sends SIGTERM and waits for the end. Returns how long that took.
    pub(crate) fn stop(&mut self) -> Duration {
        let what = format!("{} ends after SIGTERM", self.launch.program);
        self.child.stop_with("TERM", STOP_WITHIN, &what)
    }

    /// Sends a signal by its name, like `kill -NAME`.
    pub(crate) fn signal(&self, name: &str) {
        self.child.signal(name);
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        matches!(self.child.0.try_wait(), Ok(Some(_)))
    }

    /// Physical memory in use, in KiB.
    pub(crate) fn memory_kib(&self) -> u64 {
        self.status_kib("VmRSS:")
    }

    /// The most physical memory that it has used, in KiB. Its code does not count, because the kernel can evict that.
    pub(crate) fn peak_memory_kib(&self) -> u64 {
        self.status_kib("VmHWM:") - self.status_kib("RssFile:")
    }

    fn status_kib(&self, field: &str) -> u64 {
        let path = format!("/proc/{}/status", self.child.0.id());
        let status = std::fs::read_to_string(&path).expect("it runs, on Linux");
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let number = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
        number.unwrap_or_else(|| panic!("{path} has no {field} {status}"))
    }

    /// Starts the program again on its previous port, after a kill or a stop.
    pub(crate) fn start_again(&mut self) {
        self.kill();
        let addr = self.addr.map(|addr| addr.to_string());
        self.child = self.launch.spawn(addr.as_deref());
        if self.addr.is_some() {
            self.read_address();
        } else {
            self.forward_stderr();
        }
    }

    /// Reads standard error until the program reports its address. The rest goes to the output of the test.
    fn read_address(&mut self) -> SocketAddr {
        let (sender, addresses) = mpsc::channel();
        let lines = BufReader::new(self.child.0.stderr.take().expect("piped")).lines();
        let name = self.launch.program.clone();
        thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                if let Some((_, addr)) = line.split_once("listening on http://")
                    && let Ok(addr) = addr.trim().parse::<SocketAddr>()
                {
                    let _ = sender.send(addr);
                }
                print_line(&name, &line);
            }
        });
        let first = addresses.recv_timeout(HUNG_AFTER);
        self.more_addresses = Some(Mutex::new(addresses));
        first.unwrap_or_else(|_| panic!("{} did not report its address", self.launch.program))
    }

    fn forward_stderr(&mut self) {
        let lines = BufReader::new(self.child.0.stderr.take().expect("piped")).lines();
        let name = self.launch.program.clone();
        thread::spawn(move || lines.map_while(Result::ok).for_each(|line| print_line(&name, &line)));
    }
}

/// Binds a port without listening. Only Linux then refuses connections, and still lets a server bind the same port.
fn reserve(addr: SocketAddr) -> Option<TcpSocket> {
    let socket = TcpSocket::new_v4().ok().filter(|_| cfg!(target_os = "linux"))?;
    socket.set_reuseaddr(true).and_then(|()| socket.bind(addr)).ok()?;
    Some(socket)
}

/// Like [`wait_until`], but blocks.
pub(crate) fn wait_until_blocking(within: Duration, what: &str, mut condition: impl FnMut() -> bool) {
    let (begun, mut unmet_for) = (Instant::now(), Duration::ZERO);
    let wait = Wait::up_to(within.max(HUNG_AFTER)).every(POLL_EVERY);
    wait.until_blocking(what, || {
        let is_met = condition();
        if !is_met {
            unmet_for = begun.elapsed();
        }
        is_met
    });
    speed::check_time(what, unmet_for, within);
}

/// Waits for a condition, and returns how long that took. Fails with `what` if it does not become true. A time `within` that is shorter
/// than [`HUNG_AFTER`] is a limit on [`speed`].
pub(crate) async fn wait_until(within: Duration, what: &str, mut condition: impl AsyncFnMut() -> bool) -> Duration {
    let (begun, mut unmet_for) = (Instant::now(), Duration::ZERO);
    let wait = Wait::up_to(within.max(HUNG_AFTER));
    while !condition().await {
        unmet_for = begun.elapsed();
        // Polling takes processor time from the programs, so a long wait polls less often.
        let interval = (unmet_for / 20).clamp(POLL_EVERY, POLL_EVERY_MAX);
        wait.every(interval).pause(what).await;
    }
    speed::check_time(what, unmet_for, within);
    begun.elapsed()
}

/// A time limit that counts only the time in which this process could run. If the whole machine stood still, the other processes could not
/// make progress either.
#[derive(Debug)]
pub(crate) struct Deadline {
    left: Duration,
    checked_at: Instant,
}

impl Deadline {
    /// Most time that counts between two checks.
    const STEP_MAX: Duration = Duration::from_secs(10);

    pub(crate) fn new(within: Duration) -> Self {
        Self { left: within, checked_at: Instant::now() }
    }

    /// The time that counts since the last check.
    pub(crate) fn step(&mut self) -> Duration {
        let now = Instant::now();
        let step = (now - self.checked_at).min(Self::STEP_MAX);
        self.checked_at = now;
        self.left = self.left.saturating_sub(step);
        step
    }

    /// Whether the time is up. Call this more often than every [`Self::STEP_MAX`].
    pub(crate) fn is_over(&mut self) -> bool {
        self.step();
        self.left.is_zero()
    }
}

/// The output of a program is shown if its test fails.
fn print_line(name: &str, line: &str) {
    eprintln!("[{name}] {line}");
}
