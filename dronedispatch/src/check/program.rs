//! A running copy of the program under test. Dropping it kills all its processes.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use operator_tools::watchdog::Watchdog;
use parking_lot::Mutex;
use service::visible::visible;
use text::shorten::to_chars;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

/// Longest time until a copy accepts connections.
const START_TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(10);
/// Longest wait for the last output of a program that has ended. Its children may keep the pipe open.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(300);
/// The program opens its port itself. By default, Linux and macOS assign none of these, so no other socket gets it meanwhile.
const PORTS: Range<u16> = 10_000..32_000;
/// The limits of the output that is kept and shown.
const KEPT_BYTES: usize = 16 << 10;
const SHOWN_LINES: usize = 50;
const SHOWN_CHARS: usize = 200;

/// The end of a program's standard output and standard error.
#[derive(Debug, Default)]
struct Output {
    tail: VecDeque<u8>,
    total_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Program {
    pub(super) addr: SocketAddr,
    leader: Child,
    watchdog: Watchdog,
    output: Arc<Mutex<Output>>,
    reader: JoinHandle<()>,
}

impl Program {
    /// Runs the command, and waits until its port accepts connections.
    pub(super) async fn start(command: &[OsString], backends: &str) -> anyhow::Result<Self> {
        let mut program = Self::spawn(command, backends)?;
        let addr = program.addr;
        let ready = async {
            while TcpStream::connect(addr).await.is_err() {
                if let Some(status) = program.exit_status() {
                    return Err(format!("it ended ({status}) before it accepted a connection"));
                }
                sleep(POLL).await;
            }
            Ok(())
        };
        let too_late = |_| Err(format!("it accepted no connection within {START_TIMEOUT:?}"));
        match timeout(START_TIMEOUT, ready).await.unwrap_or_else(too_late) {
            Ok(()) => Ok(program),
            Err(reason) => anyhow::bail!(
                "{reason}. It must listen on the address in the variable LISTEN, which was {addr}, and keep running.\n\n{}",
                program.output("It")
            ),
        }
    }

    fn spawn(command: &[OsString], backends: &str) -> anyhow::Result<Self> {
        let (name, args) = command.split_first().context("the command is empty")?;
        // Unlike a listener, this socket lacks `SO_REUSEADDR`, as the program's may.
        let is_free = |addr| TcpSocket::new_v4().and_then(|socket| socket.bind(addr)).is_ok();
        let mut addrs = PORTS.map(|_| SocketAddr::from((Ipv4Addr::LOCALHOST, rand::random_range(PORTS))));
        let addr = addrs.find(|addr| is_free(*addr)).context("no port is free")?;
        let mark = format!("{:032x}", rand::random::<u128>());
        let (mut pipe, writer) = io::pipe()?;
        let mut leader = Command::new(name)
            .args(args)
            .env("LISTEN", addr.to_string())
            .env("BACKENDS", backends)
            .env("DRONEDISPATCH_CHECK", &mark)
            // Otherwise Python would keep its output back, and a campus proxy would get the requests to the nodes.
            .env("PYTHONUNBUFFERED", "1")
            .envs(
                ["no_proxy", "NO_PROXY"]
                    .map(|name| (name, format!("127.0.0.1,{}", std::env::var(name).unwrap_or_default()))),
            )
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .process_group(0)
            .spawn()
            .with_context(|| {
                format!("cannot run {name:?} (expected a command such as `python3 mine.py` or `./mine`; a script on its own needs `chmod +x`, a \
                     valid `#!` line and Unix line ends)")
            })?;
        let watchdog = Watchdog::for_descendants(&leader, &mark).inspect_err(|_| drop(leader.kill()))?;
        let output = Arc::<Mutex<Output>>::default();
        let kept = Arc::clone(&output);
        let reader = std::thread::spawn(move || {
            let mut piece = [0; KEPT_BYTES];
            while let Ok(len @ 1..) = pipe.read(&mut piece) {
                let mut kept = kept.lock();
                kept.total_bytes += len;
                kept.tail.extend(&piece[..len]);
                let excess = kept.tail.len().saturating_sub(KEPT_BYTES);
                kept.tail.drain(..excess);
            }
        });
        Ok(Self { addr, leader, watchdog, output, reader })
    }

    pub(super) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.leader.try_wait().ok().flatten()
    }

    /// Its last lines, below a heading that begins with `subject`.
    pub(super) fn output(&mut self, subject: &str) -> String {
        let since = Instant::now();
        while self.exit_status().is_some() && !self.reader.is_finished() && since.elapsed() < OUTPUT_TIMEOUT {
            std::thread::sleep(POLL);
        }
        let Output { tail, total_bytes } = &mut *self.output.lock();
        let text = String::from_utf8_lossy(tail.make_contiguous());
        let lines: Vec<&str> = text.lines().collect();
        let shown = lines[lines.len().saturating_sub(SHOWN_LINES)..].iter();
        let shown: String = shown.map(|line| format!("\n  {}", visible(&to_chars(line, SHOWN_CHARS)))).collect();
        match total_bytes {
            0 => format!("{subject} printed nothing."),
            _ => format!("{subject} printed {total_bytes} bytes, which end with:{shown}"),
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.watchdog.kill_command();
        if self.leader.kill().is_ok() {
            let _ = self.leader.wait();
        }
    }
}
