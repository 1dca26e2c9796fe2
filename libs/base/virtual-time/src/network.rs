//! TCP as programs see it: ordered streams with delay, bandwidth and back-pressure. A cut link holds packets until it is healed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// The unread bytes at which a sender has to wait.
const WINDOW_BYTES: usize = 128 << 10;
const PACKET_BYTES: usize = 16 << 10;
const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;
/// The longest time from healing a link to a connection's next retransmission.
pub const RETRANSMIT_WITHIN: Duration = Duration::from_millis(400);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Machine(pub u8);

impl Machine {
    pub fn address(self, port: u16) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, self.0), port)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SocketId(usize);

/// The result of a system call, or its `errno`.
pub type CallResult<T> = Result<T, i32>;

/// A machine's connection to the network.
#[derive(Default)]
pub struct Link {
    /// Added to each packet in either direction.
    pub delay: Duration,
    /// The bandwidth for sending, if it is limited.
    pub bits_per_sec: Option<u64>,
    pub is_down: bool,
    /// The share of its packets that break their connection instead of arriving.
    pub reset_share: f64,
    pub sent_bytes: u64,
    busy_until: Duration,
}

/// How one request fails. Each also ends its connection's use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The connection breaks before the request arrives.
    Request,
    /// It breaks in place of the response.
    Response,
    /// The response never arrives, and nothing says so.
    Silence,
    /// The sender's end breaks at once, and the request arrives this much later, as through a proxy.
    Late(Duration),
}

#[derive(Hash)]
enum Packet {
    Connect(SocketAddrV4),
    Accept,
    Data(Vec<u8>),
    Finish,
    Reset(i32),
}

#[derive(Default)]
pub(crate) struct Socket {
    pub is_connected: bool,
    pub error: Option<i32>,
    /// Without a port for the end that has connected.
    address: Option<SocketAddrV4>,
    /// The listener that it has connected to.
    pub listener: Option<SocketId>,
    pub loss: Option<Loss>,
    is_closed: bool,
    is_at_end: bool,
    /// Sent packets, and when they arrive.
    outbox: VecDeque<(Duration, Packet)>,
    inbox: VecDeque<u8>,
    /// Sent bytes that the peer has not read.
    unread_bytes: usize,
    /// A listener's connections that wait for `accept`.
    backlog: VecDeque<SocketId>,
}

pub struct Network {
    /// The virtual time since the start.
    pub now: Duration,
    /// Each packet takes a random time up to this.
    pub jitter: Duration,
    /// Pairs of a sender and a receiver.
    pub cuts: BTreeSet<(Machine, Machine)>,
    /// Sockets that may have become readable or writable.
    pub changed: Vec<SocketId>,
    /// The hash of all packets and their times.
    pub traffic: DefaultHasher,
    links: BTreeMap<Machine, Link>,
    /// The two ends of a connection are neighbours.
    sockets: Vec<(Machine, Socket)>,
    listeners: BTreeMap<SocketAddrV4, SocketId>,
    used_ports: BTreeSet<u16>,
    /// When a socket's packets are due.
    arrivals: BTreeSet<(Duration, SocketId)>,
    held: BTreeSet<SocketId>,
    random: SmallRng,
}

impl SocketId {
    fn peer(self) -> Self {
        Self(self.0 ^ 1)
    }
}

impl Network {
    pub fn new(seed: u64) -> Self {
        Self {
            now: Duration::ZERO,
            jitter: Duration::from_micros(500),
            cuts: BTreeSet::new(),
            changed: Vec::new(),
            traffic: DefaultHasher::new(),
            links: BTreeMap::new(),
            sockets: Vec::new(),
            listeners: BTreeMap::new(),
            used_ports: BTreeSet::new(),
            arrivals: BTreeSet::new(),
            held: BTreeSet::new(),
            random: SmallRng::seed_from_u64(seed),
        }
    }

    pub(crate) fn link(&mut self, machine: Machine) -> &mut Link {
        self.links.entry(machine).or_default()
    }

    pub(crate) fn sent_bytes(&self) -> u64 {
        self.links.values().map(|link| link.sent_bytes).sum()
    }

    pub(crate) fn socket(&mut self, id: SocketId) -> &mut Socket {
        &mut self.sockets[id.0].1
    }

    /// The machines of a socket and of its peer.
    fn machines(&self, id: SocketId) -> (Machine, Machine) {
        (self.sockets[id.0].0, self.sockets[id.peer().0].0)
    }

    /// The addresses of a socket and of its peer.
    pub(crate) fn addresses(&self, id: SocketId) -> [SocketAddrV4; 2] {
        [id, id.peer()].map(|end| self.sockets[end.0].1.address.expect("set for each pair"))
    }

    fn new_pair(&mut self, ends: [(Machine, SocketAddrV4); 2]) -> SocketId {
        self.sockets.extend(ends.map(|(machine, address)| {
            let address = Some(address);
            (machine, Socket { address, ..Socket::default() })
        }));
        SocketId(self.sockets.len() - 2)
    }

    /// The address itself, or for port 0 one with a new port.
    pub(crate) fn bind(&mut self, mut address: SocketAddrV4) -> CallResult<SocketAddrV4> {
        while address.port() == 0 {
            let port = self.random.random_range(EPHEMERAL_PORTS);
            // A stopped server may return to its port.
            if self.used_ports.insert(port) {
                address.set_port(port);
            }
        }
        if self.listeners.contains_key(&address) { Err(libc::EADDRINUSE) } else { Ok(address) }
    }

    pub(crate) fn listen(&mut self, machine: Machine, address: SocketAddrV4) -> SocketId {
        let id = self.new_pair([(machine, address); 2]);
        self.socket(id).is_connected = true;
        self.listeners.insert(address, id);
        id
    }

    pub(crate) fn connect(&mut self, from: Machine, to: SocketAddrV4) -> SocketId {
        let id = self.new_pair(if to.ip().is_loopback() {
            [(from, SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)), (from, to)]
        } else {
            [(from, from.address(0)), (Machine(to.ip().octets()[3]), to)]
        });
        self.transmit(id, Packet::Connect(to));
        id
    }

    pub(crate) fn accept(&mut self, listener: SocketId) -> CallResult<SocketId> {
        self.socket(listener).backlog.pop_front().ok_or(libc::EAGAIN)
    }

    pub(crate) fn send(&mut self, id: SocketId, parts: &[&[u8]]) -> CallResult<usize> {
        let socket = self.socket(id);
        socket.error.map_or(Ok(()), Err)?;
        let (room, mut bytes) = (WINDOW_BYTES - socket.unread_bytes, Vec::new());
        if room == 0 {
            return Err(libc::EAGAIN);
        }
        for part in parts {
            bytes.extend_from_slice(&part[..part.len().min(room - bytes.len())]);
        }
        socket.unread_bytes += bytes.len();
        for packet in bytes.chunks(PACKET_BYTES) {
            self.transmit(id, Packet::Data(packet.to_vec()));
        }
        if let Some(Loss::Late(_)) = self.socket(id).loss {
            self.arrive(id, Packet::Reset(libc::ECONNRESET));
        }
        Ok(bytes.len())
    }

    pub fn receive(&mut self, id: SocketId, max_bytes: usize) -> CallResult<Vec<u8>> {
        let socket = self.socket(id);
        let count = socket.inbox.len().min(max_bytes);
        if count == 0 && !socket.is_at_end {
            return Err(socket.error.unwrap_or(libc::EAGAIN));
        }
        let bytes = socket.inbox.make_contiguous()[..count].to_vec();
        socket.inbox.drain(..count);
        // tokio takes a short read for an empty socket, and would not find the end behind it.
        if count > 0 && (socket.is_at_end || socket.error.is_some()) {
            self.changed.push(id);
        }
        if self.socket(id.peer()).unread_bytes == WINDOW_BYTES {
            self.changed.push(id.peer());
        }
        self.socket(id.peer()).unread_bytes -= count;
        Ok(bytes)
    }

    pub(crate) fn finish(&mut self, id: SocketId) {
        self.transmit(id, Packet::Finish);
    }

    pub(crate) fn close(&mut self, id: SocketId) {
        self.listeners.retain(|_, listener| *listener != id);
        while let Some(waiting) = self.socket(id).backlog.pop_front() {
            self.close(waiting);
        }
        let socket = self.socket(id);
        socket.is_closed = true;
        if !socket.is_connected {
            socket.outbox.clear();
        } else if std::mem::take(&mut socket.inbox).is_empty() {
            self.finish(id);
        } else {
            self.transmit(id, Packet::Reset(libc::ECONNRESET));
        }
    }

    /// Loses what a machine has not delivered, so its peers do not learn that their connections are gone.
    pub(crate) fn drop_packets_of(&mut self, machine: Machine) {
        let own = self.sockets.iter_mut().filter(|(owner, _)| *owner == machine);
        own.for_each(|(_, socket)| socket.outbox.clear());
    }

    /// Tries the held packets again.
    pub(crate) fn retransmit(&mut self) {
        for id in std::mem::take(&mut self.held) {
            let pause = self.random.random_range(Duration::ZERO..RETRANSMIT_WITHIN);
            self.arrivals.insert((self.now + pause, id));
        }
    }

    fn transmit(&mut self, id: SocketId, packet: Packet) {
        let ((from, to), now) = (self.machines(id), self.now);
        (now, id, &packet).hash(&mut self.traffic);
        let bytes = if let Packet::Data(data) = &packet { data.len() as u64 } else { 0 };
        let link = self.link(from);
        link.sent_bytes += bytes;
        let mut due = now;
        if from != to {
            let sending = link.bits_per_sec.map_or(0, |rate| bytes * 8_000_000 / rate);
            link.busy_until = link.busy_until.max(now) + Duration::from_micros(sending);
            due = link.busy_until + link.delay + self.link(to).delay;
        }
        due += self.random.random_range(self.jitter / 10..=self.jitter);
        match (self.socket(id).loss, self.socket(id.peer()).loss, &packet) {
            (Some(Loss::Late(delay)), _, Packet::Data(_)) => due += delay,
            // A server would drop a request whose client has left.
            (Some(Loss::Late(_)), _, Packet::Finish) | (_, Some(Loss::Silence), _) => return,
            _ => {}
        }
        self.socket(id).outbox.push_back((due, packet));
        self.arrivals.insert((due, id));
    }

    pub(crate) fn next_arrival(&self) -> Option<Duration> {
        self.arrivals.first().map(|(due, _)| *due)
    }

    /// Delivers the packets that are due.
    pub(crate) fn deliver(&mut self) {
        let now = self.now;
        while self.next_arrival().is_some_and(|due| due <= now) {
            let (_, id) = self.arrivals.pop_first().expect("one is due");
            let (from, to) = self.machines(id);
            if from != to && (self.cuts.contains(&(from, to)) || self.link(from).is_down || self.link(to).is_down) {
                self.held.insert(id);
                continue;
            }
            let share = self.link(from).reset_share.max(self.link(to).reset_share);
            let is_lost =
                self.socket(id).loss == Some(Loss::Request) || self.socket(id.peer()).loss == Some(Loss::Response);
            while let Some((_, packet)) = self.socket(id).outbox.pop_front_if(|(due, _)| *due <= now) {
                if matches!(packet, Packet::Data(_)) && (is_lost || share > 0.0 && self.random.random_bool(share)) {
                    for end in [id, id.peer()] {
                        self.socket(end).outbox.clear();
                        self.arrive(end, Packet::Reset(libc::ECONNRESET));
                    }
                } else {
                    self.arrive(id.peer(), packet);
                }
            }
        }
    }

    fn arrive(&mut self, id: SocketId, packet: Packet) {
        self.changed.push(id);
        let socket = self.socket(id);
        match packet {
            Packet::Accept | Packet::Data(_) if socket.is_closed => self.transmit(id, Packet::Reset(libc::ECONNRESET)),
            Packet::Accept => socket.is_connected = true,
            Packet::Data(bytes) => socket.inbox.extend(&bytes),
            Packet::Finish => socket.is_at_end = true,
            Packet::Reset(error) => socket.error = Some(error),
            Packet::Connect(address) => {
                let Some(&listener) = self.listeners.get(&address) else {
                    return self.transmit(id, Packet::Reset(libc::ECONNREFUSED));
                };
                self.socket(id).is_connected = true;
                self.socket(id.peer()).listener = Some(listener);
                self.socket(listener).backlog.push_back(id);
                self.changed.push(listener);
                self.transmit(id, Packet::Accept);
            }
        }
    }
}
