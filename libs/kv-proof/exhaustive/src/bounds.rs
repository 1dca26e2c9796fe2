//! The bounds of an exploration.

/// The bounds of an exploration. It covers all executions within them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Rounds of messages that an operation may begin. An operation that would need more counts as stopped for ever.
    pub rounds: u8,
    /// Timeouts while operations wait for nodes, over all operations. After a timeout an operation contacts the spare, or continues without
    /// the missing responses. Deadlines and pauses are not counted. [`ANY`] means no bound.
    pub timeouts: u8,
    /// Lost responses to requests that changed a node. This matters only with prompt responses; otherwise a response is lost by never
    /// arriving. [`ANY`] means no bound.
    pub lost_answers: u8,
    /// Requests that reach their node a second time after their response.
    pub duplicates: u8,
    /// Requests that reach their node a second time *before* the delivery that gets the response, as with a transport that resends requests
    /// by itself. The protocol does not tolerate that (see the [crate documentation](crate)); this bound serves to show it.
    pub transport_repeats: u8,
    /// Requests that a node does not accept because it is down. The sender learns of it.
    pub refused_connections: u8,
    /// Coordinators whose clock jumps ahead by `JUMP_MS`, once each.
    pub clock_jumps: u8,
    /// Messages in flight that can still change something. Worlds with more are not explored.
    pub messages: usize,
}

impl Bounds {
    /// Limits the number of timeouts and lost responses.
    #[must_use]
    pub const fn faults(mut self, timeouts: u8, lost_answers: u8) -> Self {
        self.timeouts = timeouts;
        self.lost_answers = lost_answers;
        self
    }

    /// Bounds without repeated requests, refused connections and clock jumps. Messages are still reordered, delayed and lost, timers fire
    /// at any moment, and operations may end with an unknown outcome.
    #[must_use]
    pub const fn rounds(rounds: u8) -> Self {
        Self {
            rounds,
            timeouts: ANY,
            lost_answers: ANY,
            duplicates: 0,
            transport_repeats: 0,
            refused_connections: 0,
            clock_jumps: 0,
            messages: MAX_MESSAGES,
        }
    }
}

/// The value of a bound that means "unlimited".
pub(crate) const ANY: u8 = u8::MAX;

/// Most messages in flight in a world.
pub(crate) const MAX_MESSAGES: usize = 28;
