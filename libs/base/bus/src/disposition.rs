//! What happens to a message that was not acknowledged. Both transports follow these rules.

use std::time::Duration;

use service::clock::backoff;

use crate::limits::{BROADCAST_MAX_DELIVERIES, MAX_DELIVERIES, RETRY_DELAY_MAX, RETRY_DELAY_MIN};
use crate::{DEAD_SUFFIX, Fanout, Topic};

/// The three kinds of queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueKind {
    /// A work queue with a dead-letter queue.
    Work,
    /// A dead-letter queue, which has no dead-letter queue itself.
    Dead,
    /// One subscriber's queue of a broadcast.
    Broadcast,
}

/// What happens to a message next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    /// Back into its queue.
    Requeue,
    /// To the dead-letter queue.
    DeadLetter,
    /// It is dropped.
    Discard,
}

impl QueueKind {
    pub(crate) fn of(topic: &Topic) -> Self {
        match topic.fanout {
            Fanout::Broadcast => Self::Broadcast,
            Fanout::Work if topic.name.ends_with(DEAD_SUFFIX) => Self::Dead,
            Fanout::Work => Self::Work,
        }
    }

    /// For a message that the subscriber rejected because it can never succeed.
    pub(crate) fn rejected(self) -> Disposition {
        match self {
            Self::Work => Disposition::DeadLetter,
            Self::Dead | Self::Broadcast => Disposition::Discard,
        }
    }

    /// For a message whose subscriber failed or vanished at delivery number `deliveries` (counted from 1).
    pub(crate) fn failed(self, deliveries: u32) -> Disposition {
        match self {
            Self::Work if deliveries >= MAX_DELIVERIES => Disposition::DeadLetter,
            Self::Broadcast if deliveries >= BROADCAST_MAX_DELIVERIES => Disposition::Discard,
            // A dead letter is removed only by ack, reject, or newer ones.
            Self::Work | Self::Dead | Self::Broadcast => Disposition::Requeue,
        }
    }
}

/// The pause before a message returns that failed at delivery number `deliveries`.
pub(crate) fn retry_delay(deliveries: u32) -> Duration {
    backoff::delay(RETRY_DELAY_MIN, RETRY_DELAY_MAX, deliveries.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::{Disposition, QueueKind, retry_delay};
    use crate::Topic;
    use crate::limits::{MAX_DELIVERIES, RETRY_DELAY_MAX, RETRY_DELAY_MIN};

    #[test]
    fn roles_follow_from_topics() {
        assert_eq!(QueueKind::of(&Topic::work("a")), QueueKind::Work);
        assert_eq!(QueueKind::of(&Topic::work("a").dead()), QueueKind::Dead);
        assert_eq!(QueueKind::of(&Topic::work("a").dead().dead()), QueueKind::Dead);
        assert_eq!(QueueKind::of(&Topic::broadcast("a")), QueueKind::Broadcast);
    }

    #[test]
    fn work_is_retried_then_dead_and_dead_letters_stay() {
        assert_eq!(QueueKind::Work.failed(1), Disposition::Requeue);
        assert_eq!(QueueKind::Work.failed(MAX_DELIVERIES - 1), Disposition::Requeue);
        assert_eq!(QueueKind::Work.failed(MAX_DELIVERIES), Disposition::DeadLetter);
        assert_eq!(QueueKind::Dead.failed(u32::MAX), Disposition::Requeue);
        assert_eq!(QueueKind::Broadcast.failed(1), Disposition::Requeue);
        assert_eq!(QueueKind::Broadcast.failed(2), Disposition::Discard);
    }

    #[test]
    fn retries_slow_down_up_to_a_limit() {
        assert_eq!(retry_delay(1), RETRY_DELAY_MIN);
        assert_eq!(retry_delay(2), RETRY_DELAY_MIN * 2);
        assert_eq!(retry_delay(u32::MAX), RETRY_DELAY_MAX);
    }
}
