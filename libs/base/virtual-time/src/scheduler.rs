//! Starts, runs and kills processes, and advances the virtual time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::sync::Mutex;
use std::task::Poll;
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

use crate::kernel::{Kernel, Pid, Turn, kernel};

thread_local! {
    static RUNTIMES: RefCell<BTreeMap<Pid, Rc<LocalRuntime>>> = const { RefCell::new(BTreeMap::new()) };
}

/// The virtual time and the name of the running process, for the thread that looks for a spinning one.
pub(crate) static CURRENT_TURN: Mutex<(Duration, String)> = Mutex::new((Duration::ZERO, String::new()));

/// Runs `action` with the clocks of another process.
fn as_process<T>(pid: Pid, action: impl FnOnce() -> T) -> T {
    let caller = kernel(|kernel| std::mem::replace(&mut kernel.current, pid));
    let result = action();
    kernel(|kernel| kernel.current = caller);
    result
}

/// Starts a process. It ends with `main`.
pub fn spawn(pid: Pid, main: impl Future<Output = ()> + 'static) {
    let build = || Builder::new_current_thread().enable_all().build_local(LocalOptions::default());
    let runtime = as_process(pid, build).expect("a runtime");
    runtime.spawn_local(async move {
        main.await;
        kernel(|kernel| kernel.running.remove(&pid));
    });
    RUNTIMES.with_borrow_mut(|runtimes| runtimes.insert(pid, Rc::new(runtime)));
    kernel(|kernel| kernel.running.insert(pid));
    resume(pid);
}

/// Ends a pause, and gives the process a turn.
pub fn resume(pid: Pid) {
    kernel(|kernel| {
        let process = &mut kernel.processes[pid.0];
        (process.is_paused, process.due) = (false, Some(kernel.network.now));
    });
}

pub fn is_running(pid: Pid) -> bool {
    kernel(|kernel| kernel.running.contains(&pid))
}

/// Drops all tasks of a process, which closes its sockets and files.
pub fn kill(pid: Pid) {
    kernel(|kernel| kernel.running.remove(&pid));
    if let Some(runtime) = RUNTIMES.with_borrow_mut(|runtimes| runtimes.remove(&pid)) {
        let runtime = Rc::into_inner(runtime).expect("no process kills itself");
        as_process(pid, || runtime.shutdown_background());
    }
}

/// Opens a port on the calling process's machine.
pub fn listen(port: u16) -> TcpListener {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_nonblocking(true).unwrap();
    kernel(|kernel| {
        let machine = kernel.process().machine;
        kernel.sockets.insert(socket.as_raw_fd(), kernel.network.listen(machine, machine.address(port)));
    });
    TcpListener::from_std(socket.into()).unwrap()
}

/// Runs all processes until this one ends.
pub(crate) fn run_until_end_of(test: Pid) {
    while is_running(test) {
        let pid = kernel(next_turn);
        RUNTIMES.with_borrow(|runtimes| Rc::clone(&runtimes[&pid])).block_on(poll_fn(|context| {
            kernel(|kernel| {
                kernel.turn.waker = Some(context.waker().clone());
                if kernel.turn.is_over { Poll::Ready(()) } else { Poll::Pending }
            })
        }));
        if !is_running(pid) {
            kill(pid);
        }
    }
}

/// Advances the time until a process is due.
fn next_turn(kernel: &mut Kernel) -> Pid {
    loop {
        kernel.network.deliver();
        kernel.notify();
        let waiting = kernel.running.iter().filter_map(|&pid| {
            let process = &kernel.processes[pid.0];
            let is_stopped = process.is_paused || kernel.machines[usize::from(process.machine.0)].is_asleep;
            Some((process.due.filter(|_| !is_stopped)?, pid))
        });
        let arrival = kernel.network.next_arrival();
        match waiting.min() {
            Some((due, pid)) if arrival.is_none_or(|arrival| due < arrival) => {
                kernel.network.now = kernel.network.now.max(due);
                (kernel.current, kernel.turn) = (pid, Turn::default());
                kernel.process().turns += 1;
                let (now, name) = &mut *CURRENT_TURN.lock().unwrap();
                *now = kernel.network.now;
                name.clone_from(&kernel.process().name);
                return pid;
            }
            _ => kernel.network.now = arrival.expect("some process waits for a timer or a packet"),
        }
    }
}
