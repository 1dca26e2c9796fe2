//! The state of a client's connection, which `connection` and `exchange` work on.

use std::net::IpAddr;
use std::rc::Rc;

use crate::access_entry::Entry;
use crate::buffer::Buffer;
use crate::clients::Trust;
use crate::shared::Worker;
use crate::socket::Socket;
use crate::watch::Watch;

/// A client's connection, with buffers that its requests reuse.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) worker: Rc<Worker>,
    pub(crate) watch: Rc<Watch>,
    pub(crate) peer: IpAddr,
    /// How far the connection's forwarding headers are trusted.
    pub(crate) trust: Trust,
    pub(crate) stream: Socket,
    /// Bytes that were read and not yet used.
    pub(crate) input: Buffer,
    /// The request head for the gateway.
    pub(crate) head: Vec<u8>,
    /// The part of the request body that has been read, in the form in which it is forwarded.
    pub(crate) body: Vec<u8>,
    /// Bytes to be sent to the client.
    pub(crate) out: Vec<u8>,
    pub(crate) entry: Entry,
}
