//! The state behind the system calls: machines with their clocks and disks, processes, and their open sockets.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::task::Waker;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::network::{CallResult, Loss, Machine, Network, SocketId};

/// The Unix time at which every run begins.
pub const START: Duration = Duration::from_secs(1_800_000_000);
/// The monotonic clocks begin here, because programs subtract from them.
const UPTIME: Duration = Duration::from_secs(1_000_000);
/// A process that polls this often without blocking would stop the virtual time for ever.
const MAX_POLLS: u32 = 1_000_000;

thread_local! {
    /// Set only on the simulation's thread. All other threads get the real system calls.
    static KERNEL: Cell<Option<&'static RefCell<Kernel>>> = const { Cell::new(None) };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pid(pub usize);

#[derive(Default)]
pub struct Hardware {
    pub clock_offset_ms: i64,
    /// The time that it was suspended, which its monotonic clock does not count.
    pub slept: Duration,
    pub is_asleep: bool,
    pub read_time: Duration,
    pub sync_time: Duration,
    pub fails_syncs: bool,
    /// A kvstore reads this at its start.
    pub memory_bytes: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
}

impl Hardware {
    /// With a correct clock and a fast disk.
    pub(crate) fn fast() -> Self {
        Self {
            read_time: Duration::from_micros(10),
            sync_time: Duration::from_millis(1),
            memory_bytes: 1 << 30,
            ..Self::default()
        }
    }
}

pub struct Process {
    pub name: String,
    pub machine: Machine,
    pub is_paused: bool,
    /// When it has to run next.
    pub due: Option<Duration>,
    /// The epoll tokens of its changed sockets.
    pub events: BTreeMap<SocketId, u64>,
    pub turns: u64,
    pub(crate) writes_end: Duration,
}

/// Bytes that a client sends to a server, with the names of their processes.
pub struct Sent<'a> {
    pub at: Duration,
    pub client: &'a str,
    pub server: &'a str,
    pub bytes: &'a [u8],
    /// The further buffers of the same write. An HTTP client may put the body there.
    pub rest: &'a [&'a [u8]],
}

/// Decides whether the request that begins with these bytes fails. It runs inside the kernel, and so cannot call it.
pub type Saboteur = Box<dyn FnMut(Sent<'_>) -> Option<Loss>>;

/// The state of the running process, until it blocks.
#[derive(Default)]
pub struct Turn {
    pub is_over: bool,
    pub waker: Option<Waker>,
    /// The time of file operations that no task has waited for yet.
    pub disk_time: Duration,
    polls: u32,
}

pub struct Kernel {
    pub network: Network,
    pub machines: Vec<Hardware>,
    pub processes: Vec<Process>,
    pub running: BTreeSet<Pid>,
    pub current: Pid,
    pub turn: Turn,
    /// Each simulated socket has the descriptor of a real one, which is never bound or connected.
    pub sockets: BTreeMap<RawFd, SocketId>,
    /// The addresses of sockets between `bind` and `listen`.
    pub bound: BTreeMap<RawFd, SocketAddrV4>,
    /// The process that waits for a socket, and its epoll token.
    pub interests: BTreeMap<SocketId, (Pid, u64)>,
    pub random: SmallRng,
    pub saboteur: Option<Saboteur>,
}

impl Kernel {
    /// Simulates the calling thread from here on, as the first process of the first machine.
    pub(crate) fn install(seed: u64) -> Pid {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut kernel = Self {
            network: Network::new(random.random()),
            machines: vec![Hardware::fast()],
            processes: Vec::new(),
            running: BTreeSet::new(),
            current: Pid(0),
            turn: Turn::default(),
            sockets: BTreeMap::new(),
            bound: BTreeMap::new(),
            interests: BTreeMap::new(),
            random,
            saboteur: None,
        };
        let test = kernel.add_process("test", Machine(0));
        KERNEL.set(Some(Box::leak(Box::new(RefCell::new(kernel)))));
        test
    }

    pub fn add_process(&mut self, name: &str, machine: Machine) -> Pid {
        self.processes.push(Process {
            name: name.to_owned(),
            machine,
            is_paused: false,
            due: None,
            events: BTreeMap::new(),
            turns: 0,
            writes_end: Duration::ZERO,
        });
        Pid(self.processes.len() - 1)
    }

    pub fn process(&mut self) -> &mut Process {
        &mut self.processes[self.current.0]
    }

    pub(crate) fn hardware(&mut self) -> &mut Hardware {
        let machine = self.process().machine;
        &mut self.machines[usize::from(machine.0)]
    }

    pub(crate) fn wall_time(&mut self) -> Duration {
        let offset_ms = self.hardware().clock_offset_ms;
        Duration::from_millis((START.as_millis() as u64).saturating_add_signed(offset_ms)) + self.network.now
    }

    pub(crate) fn monotonic_time(&mut self) -> Duration {
        UPTIME + self.network.now - self.hardware().slept
    }

    pub(crate) fn send(&mut self, id: SocketId, parts: &[&[u8]]) -> CallResult<usize> {
        if let (Some(saboteur), [bytes, rest @ ..]) = (&mut self.saboteur, parts)
            && let Some(listener) = self.network.socket(id).listener
            && let Some((server, _)) = self.interests.get(&listener)
            && let Some(loss) = saboteur(Sent {
                at: self.network.now,
                client: &self.processes[self.current.0].name,
                server: &self.processes[server.0].name,
                bytes,
                rest,
            })
        {
            self.network.socket(id).loss = Some(loss);
        }
        self.network.send(id, parts)
    }

    /// Wakes the processes whose sockets have changed.
    pub(crate) fn notify(&mut self) {
        while let Some(id) = self.network.changed.pop() {
            let socket = self.network.socket(id);
            if let Some(&(pid, token)) = self.interests.get(&id)
                && (socket.is_connected || socket.error.is_some())
            {
                self.processes[pid.0].events.insert(id, token);
                self.processes[pid.0].due = Some(self.network.now);
            }
        }
    }

    /// `epoll_wait`: returns the tokens of changed sockets. Instead of blocking, it ends the turn.
    pub(crate) fn poll(&mut self, max_events: usize, timeout: Option<Duration>) -> Vec<u64> {
        self.notify();
        self.turn.polls += 1;
        assert!(self.turn.polls < MAX_POLLS, "{} is in a busy loop", self.process().name);
        let events = std::iter::from_fn(|| self.process().events.pop_first());
        let tokens: Vec<u64> = events.take(max_events).map(|(_, token)| token).collect();
        if tokens.is_empty() && timeout != Some(Duration::ZERO) {
            self.process().due = timeout.map(|timeout| self.network.now + timeout);
            self.turn.is_over = true;
            self.turn.waker.take().into_iter().for_each(Waker::wake);
        }
        tokens
    }
}

/// `None` outside the simulation, and while the kernel itself makes a system call.
pub(crate) fn try_kernel<T>(action: impl FnOnce(&mut Kernel) -> T) -> Option<T> {
    Some(action(&mut *KERNEL.get()?.try_borrow_mut().ok()?))
}

pub fn kernel<T>(action: impl FnOnce(&mut Kernel) -> T) -> T {
    try_kernel(action).expect("the caller is a simulated process")
}

/// The virtual time since the start of the run.
pub fn now() -> Duration {
    kernel(|kernel| kernel.network.now)
}

/// The virtual time and the running process, for the start of a line.
pub(crate) fn stamp() -> String {
    try_kernel(|kernel| format!("{:8.3} {:4}", kernel.network.now.as_secs_f64(), kernel.process().name))
        .unwrap_or_default()
}

/// Adds a line to the output that a failed run shows.
pub fn note(text: impl Display) {
    eprintln!("{} {text}", stamp());
}
