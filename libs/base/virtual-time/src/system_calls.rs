//! Replacements for functions of the C library. The linker prefers them, so std, tokio, rand and SQLite call these.
//!
//! Outside the simulation's thread, each makes the real system call. Inside, `bind` and `connect` never do, so no packet
//! enters or leaves the process.
//!
//! Safety: callers keep the contracts of the C functions, so their pointers are valid for the given lengths.
#![expect(unsafe_code, unsafe_op_in_unsafe_fn, reason = "these are C functions")]

use std::net::SocketAddrV4;
use std::time::Duration;
use std::{ptr, slice};

use libc::{c_int, c_uint, c_void, epoll_event, iovec, sockaddr_in, socklen_t, syscall, timespec};
use rand::RngExt;

use crate::kernel::{Kernel, try_kernel};
use crate::network::{CallResult, SocketId};

/// Runs `call` if `fd` is a simulated socket, and converts its result as C does.
unsafe fn on_socket(fd: c_int, call: impl FnOnce(&mut Kernel, SocketId) -> CallResult<usize>) -> Option<i64> {
    let result = try_kernel(|kernel| kernel.sockets.get(&fd).copied().map(|id| call(kernel, id)))??;
    Some(result.map_or_else(|errno| fail(errno), |value| value as i64))
}

unsafe fn fail(errno: c_int) -> i64 {
    *libc::__errno_location() = errno;
    -1
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut timespec) -> c_int {
    let simulated = try_kernel(|kernel| match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => kernel.wall_time(),
        _ => kernel.monotonic_time(),
    });
    let Some(now) = simulated else {
        return syscall(libc::SYS_clock_gettime, clock, time) as c_int;
    };
    ((*time).tv_sec, (*time).tv_nsec) = (now.as_secs() as _, now.subsec_nanos().into());
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> i64 {
    match try_kernel(|kernel| (0..length).for_each(|at| buffer.add(at).write(kernel.random.random()))) {
        Some(()) => length as i64,
        None => syscall(libc::SYS_getrandom, buffer, length, flags),
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(epoll: c_int, events: *mut epoll_event, capacity: c_int, timeout_ms: c_int) -> c_int {
    let timeout = u64::try_from(timeout_ms).ok().map(Duration::from_millis);
    let Some(tokens) = try_kernel(|kernel| kernel.poll(capacity as usize, timeout)) else {
        return libc::epoll_pwait(epoll, events, capacity, timeout_ms, ptr::null());
    };
    for (at, &token) in tokens.iter().enumerate() {
        // A needless event only leads to EAGAIN.
        events.add(at).write(epoll_event { events: (libc::EPOLLIN | libc::EPOLLOUT) as u32, u64: token });
    }
    tokens.len() as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_ctl(epoll: c_int, operation: c_int, fd: c_int, event: *mut epoll_event) -> c_int {
    let simulated = on_socket(fd, |kernel, id| {
        if operation == libc::EPOLL_CTL_DEL {
            // tokio frees what the token points to, and closes the socket.
            if let Some((pid, _)) = kernel.interests.remove(&id) {
                kernel.processes[pid.0].events.remove(&id);
            }
            kernel.sockets.remove(&fd);
            kernel.network.close(id);
        } else {
            kernel.interests.insert(id, (kernel.current, (*event).u64));
            kernel.network.changed.push(id);
        }
        Ok(0)
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_epoll_ctl, epoll, operation, fd, event)) as c_int
}

unsafe fn read_address(address: *const sockaddr_in) -> CallResult<SocketAddrV4> {
    if c_int::from((*address).sin_family) != libc::AF_INET {
        return Err(libc::EAFNOSUPPORT);
    }
    let (ip, port) = (u32::from_be((*address).sin_addr.s_addr), u16::from_be((*address).sin_port));
    Ok(SocketAddrV4::new(ip.into(), port))
}

unsafe fn write_address(value: SocketAddrV4, address: *mut sockaddr_in, length: *mut socklen_t) {
    address.write(std::mem::zeroed());
    (*address).sin_family = libc::AF_INET as _;
    ((*address).sin_addr.s_addr, (*address).sin_port) = (value.ip().to_bits().to_be(), value.port().to_be());
    *length = size_of::<sockaddr_in>() as _;
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(fd: c_int, address: *const sockaddr_in, length: socklen_t) -> c_int {
    let simulated = try_kernel(|kernel| match read_address(address) {
        Ok(to) => {
            let from = kernel.process().machine;
            kernel.sockets.insert(fd, kernel.network.connect(from, to));
            fail(libc::EINPROGRESS)
        }
        Err(errno) => fail(errno),
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_connect, fd, address, length)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn bind(fd: c_int, address: *const sockaddr_in, length: socklen_t) -> c_int {
    let simulated = try_kernel(|kernel| match read_address(address).and_then(|wanted| kernel.network.bind(wanted)) {
        Ok(address) => {
            kernel.bound.insert(fd, address);
            0
        }
        Err(errno) => fail(errno),
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_bind, fd, address, length)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn listen(fd: c_int, backlog: c_int) -> c_int {
    let simulated = try_kernel(|kernel| {
        let (machine, address) = (kernel.process().machine, kernel.bound.remove(&fd).expect("a bound socket"));
        kernel.sockets.insert(fd, kernel.network.listen(machine, address));
        0
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_listen, fd, backlog)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockname(fd: c_int, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int {
    let simulated = on_socket(fd, |kernel, id| {
        write_address(kernel.network.addresses(id)[0], address, length);
        Ok(0)
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_getsockname, fd, address, length)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getpeername(fd: c_int, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int {
    let simulated = on_socket(fd, |kernel, id| {
        write_address(kernel.network.addresses(id)[1], address, length);
        Ok(0)
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_getpeername, fd, address, length)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept4(fd: c_int, address: *mut sockaddr_in, length: *mut socklen_t, flags: c_int) -> c_int {
    let simulated = on_socket(fd, |kernel, listener| {
        let id = kernel.network.accept(listener)?;
        let accepted = libc::socket(libc::AF_INET, libc::SOCK_STREAM | flags, 0);
        assert!(accepted >= 0, "cannot open a socket; raise `ulimit -n`");
        kernel.sockets.insert(accepted, id);
        write_address(kernel.network.addresses(id)[1], address, length);
        Ok(accepted as usize)
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_accept4, fd, address, length, flags)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getsockopt(
    fd: c_int,
    level: c_int,
    name: c_int,
    value: *mut c_int,
    length: *mut socklen_t,
) -> c_int {
    let result = syscall(libc::SYS_getsockopt, fd, level, name, value, length);
    if (level, name) == (libc::SOL_SOCKET, libc::SO_ERROR) {
        on_socket(fd, |kernel, id| {
            *value = kernel.network.socket(id).error.unwrap_or(0);
            Ok(0)
        });
    }
    result as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recv(fd: c_int, buffer: *mut u8, length: usize, flags: c_int) -> i64 {
    let simulated = on_socket(fd, |kernel, id| {
        assert_eq!(flags, 0, "the flags of recv are not simulated");
        let bytes = kernel.network.receive(id, length)?;
        buffer.copy_from(bytes.as_ptr(), bytes.len());
        Ok(bytes.len())
    });
    simulated
        .unwrap_or_else(|| libc::recvfrom(fd, buffer.cast(), length, flags, ptr::null_mut(), ptr::null_mut()) as i64)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn send(fd: c_int, buffer: *const u8, length: usize, flags: c_int) -> i64 {
    on_socket(fd, |kernel, id| kernel.send(id, &[slice::from_raw_parts(buffer, length)]))
        .unwrap_or_else(|| libc::sendto(fd, buffer.cast(), length, flags, ptr::null(), 0) as i64)
}

unsafe fn send_parts(fd: c_int, parts: *const iovec, count: usize) -> Option<i64> {
    on_socket(fd, |kernel, id| {
        let parts = slice::from_raw_parts(parts, count).iter();
        let parts: Vec<&[u8]> = parts.map(|part| slice::from_raw_parts(part.iov_base.cast(), part.iov_len)).collect();
        kernel.send(id, &parts)
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn writev(fd: c_int, parts: *const iovec, count: c_int) -> i64 {
    send_parts(fd, parts, count as usize).unwrap_or_else(|| syscall(libc::SYS_writev, fd, parts, count))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sendmsg(fd: c_int, message: *const libc::msghdr, flags: c_int) -> i64 {
    send_parts(fd, (*message).msg_iov, (*message).msg_iovlen)
        .unwrap_or_else(|| syscall(libc::SYS_sendmsg, fd, message, flags))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn shutdown(fd: c_int, how: c_int) -> c_int {
    let simulated = on_socket(fd, |kernel, id| {
        kernel.network.finish(id);
        Ok(0)
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_shutdown, fd, how)) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pread64(fd: c_int, buffer: *mut c_void, length: usize, offset: i64) -> i64 {
    let count = syscall(libc::SYS_pread64, fd, buffer, length, offset);
    try_kernel(|kernel| {
        kernel.hardware().read_bytes += count.max(0) as u64;
        let time = kernel.hardware().read_time;
        kernel.turn.disk_time += time;
    });
    count
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pwrite64(fd: c_int, buffer: *const c_void, length: usize, offset: i64) -> i64 {
    try_kernel(|kernel| kernel.hardware().written_bytes += length as u64);
    syscall(libc::SYS_pwrite64, fd, buffer, length, offset)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fsync(fd: c_int) -> c_int {
    let simulated = try_kernel(|kernel| {
        let time = kernel.hardware().sync_time;
        kernel.turn.disk_time += time;
        if kernel.hardware().fails_syncs { fail(libc::EIO) as c_int } else { 0 }
    });
    simulated.unwrap_or_else(|| syscall(libc::SYS_fsync, fd) as c_int)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fdatasync(fd: c_int) -> c_int {
    fsync(fd)
}
