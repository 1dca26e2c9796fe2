//! The timing of the link to one node: all measurements, and the timeouts that follow from them. [`register::timing`] has the rules that
//! the simulator shares.
//!
//! A node is *slow* if it has a [bottleneck](Link::bottleneck). Its link is *narrow* if a recent transfer showed a low bandwidth.

use std::time::Duration;

use register::timing::{Access, Bottleneck, NodeTiming, SUSPECT_AFTER_MS, Speed};
use tokio::time::Instant;

use crate::clocks::millis;

/// The longest silence in an envelope whose response should be quick, or in a call that does not write.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest silence in any other envelope, or in a call that writes: just over an operation's deadline.
pub(super) const EXCHANGE_TIMEOUT: Duration = Duration::from_millis(2_100);
/// The longest time for the body of a response that cannot be made smaller.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// A node that usually responds at once is suspected after this long, so that spares are used at once. The response may still arrive.
pub(crate) const SUSPECT_AFTER: Duration = Duration::from_millis(SUSPECT_AFTER_MS);
/// A value of this size travels apart from small ones. It takes 0.1 s at 10 Mbit/s.
pub(crate) const BULK_BYTES: usize = 128 << 10;
/// A body shows a narrow link if it takes longer than this, at less than 32 Mbit/s. That is before a read turns to the spares.
const NARROW_BODY_AFTER: Duration = Duration::from_millis(50);
const NARROW_BYTES_PER_MS: u64 = 4_000;
/// A link counts as narrow for this long after a transfer at a low bandwidth.
const NARROW_FOR: Duration = Duration::from_secs(30);
/// It counts as busy for this long. TCP may need as much to replace a lost packet.
const BUSY_FOR: Duration = Duration::from_millis(750);
/// The longest wait of a call for its turn. It is four times as long behind a bottleneck, where calls take longer.
const PERMIT_TIMEOUT: Duration = Duration::from_millis(900);

/// How long a node may take to respond.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    /// The node's usual time for this kind decides when the response is overdue.
    pub(super) access: Access,
    /// The response counts as lost after this much silence, besides the time for the upload.
    pub(super) lost_after: Duration,
    /// The longest time for a body whose bytes keep arriving.
    pub(super) body: Duration,
}

impl Timeouts {
    /// For calls that normally complete at once.
    pub(super) const SHORT: Self = Self::long(REQUEST_TIMEOUT);

    /// For envelopes, and for calls that wait for the node's writer.
    pub(super) const fn exchange(access: Access) -> Self {
        Self { access, ..Self::long(EXCHANGE_TIMEOUT) }
    }

    /// For calls that may take long.
    pub(super) const fn long(lost_after: Duration) -> Self {
        Self { access: Access::Read, lost_after, body: BODY_TIMEOUT }
    }
}

/// See the [module](self).
#[derive(Debug, Clone, Default)]
pub(crate) struct Link {
    /// Only [events](super::state::Event) may report responses and failures to it, because those change the node's view.
    pub(crate) timing: NodeTiming,
    /// The zero of the clock that [`NodeTiming`] gets.
    first_measured_at: Option<Instant>,
    /// When a transfer last showed a low bandwidth.
    narrow_at: Option<Instant>,
    /// The bandwidth of the last large upload, if it was low.
    upload_bytes_per_ms: Option<u64>,
    /// That of the last large response.
    download_bytes_per_ms: Option<u64>,
    /// When the head of a large response arrived, until its body has. A lost packet may hold up all of its body.
    large_head_at: Option<Instant>,
}

fn is_within(event: Option<Instant>, span: Duration) -> bool {
    event.is_some_and(|at| at.elapsed() < span)
}

impl Link {
    /// See [`NodeTiming::measure`].
    pub(super) fn measure(&mut self, access: Access, bytes: usize, took: Duration) {
        let now = Instant::now();
        let now_ms = millis(now - *self.first_measured_at.get_or_insert(now));
        self.timing.measure(access, bytes as u64, millis(took), now_ms);
    }

    /// Records the head of a response that announces so many bytes.
    pub(super) fn record_head(&mut self, bytes: u64) {
        if bytes >= BULK_BYTES as u64 {
            self.large_head_at = Some(Instant::now());
        }
    }

    /// Records the part of a body that has arrived so far.
    pub(super) fn record_progress(&mut self, received: u64, elapsed: Duration) {
        if elapsed > NARROW_BODY_AFTER && received < millis(elapsed) * NARROW_BYTES_PER_MS {
            self.narrow_at = Some(Instant::now());
        }
    }

    /// Records a complete request. Without `access` it may have waited at the node, so its time shows no bandwidth.
    pub(super) fn record_transfer(&mut self, access: Option<Access>, sent: usize, received: usize, took: Duration) {
        if received >= BULK_BYTES {
            self.large_head_at = None;
        }
        let Some(access) = access else { return };
        self.timing.measure_transfer(access, (sent + received) as u64, millis(took));
        if received >= BULK_BYTES {
            self.download_bytes_per_ms = Some(received as u64 / millis(took).max(1));
        }
        if sent >= BULK_BYTES / 2 {
            let is_narrow = self.timing.bottleneck() == Some(Bottleneck::Link);
            self.upload_bytes_per_ms = is_narrow.then(|| sent as u64 / millis(took).max(1));
            if is_narrow {
                self.narrow_at = Some(Instant::now());
            }
        }
    }

    pub(super) fn speed(&self, now: Instant) -> Speed {
        self.timing.speed(self.first_measured_at.map_or(0, |at| millis(now - at)))
    }

    pub(super) fn is_narrow(&self) -> bool {
        is_within(self.narrow_at, NARROW_FOR)
    }

    /// Whether a transfer is filling the narrow link.
    pub(super) fn is_busy(&self) -> bool {
        is_within(self.narrow_at, BUSY_FOR)
    }

    /// Whether the link is busy, or a large response has begun to arrive.
    pub(super) fn is_receiving(&self) -> bool {
        self.is_busy() || is_within(self.large_head_at, BUSY_FOR)
    }

    /// The definition of *slow*: the part that makes the node so, if it responds and its last measurements agree on one.
    pub(crate) fn bottleneck(&self) -> Option<Bottleneck> {
        let has_long_round_trips = self.timing.overdue_after_ms(Access::Read) > SUSPECT_AFTER_MS;
        match self.timing.bottleneck()? {
            // They explain an overdue write too.
            Bottleneck::Disk if has_long_round_trips && self.timing.is_disk_hung() => Some(Bottleneck::Link),
            // A measurement of bandwidth expires, because no large transfer may follow to correct it.
            Bottleneck::Link if !has_long_round_trips && !self.is_narrow() => None,
            part => Some(part),
        }
    }

    /// A response that may take longer than the minimum before it is [overdue](Self::overdue_after) is waited for until the deadline, and so
    /// is a hung disk. Other silence more likely means a broken connection, and a new one can still serve the queued messages.
    pub(super) fn envelope_timeouts(&self, access: Access) -> Timeouts {
        let may_take_long = self.overdue_after(access, Duration::ZERO) > SUSPECT_AFTER || self.timing.is_disk_hung();
        Timeouts {
            lost_after: if may_take_long { EXCHANGE_TIMEOUT } else { REQUEST_TIMEOUT },
            ..Timeouts::exchange(access)
        }
    }

    /// The longest wait of a short call for its turn.
    pub(super) fn permit_timeout(&self) -> Duration {
        if self.bottleneck().is_some() { 4 * PERMIT_TIMEOUT } else { PERMIT_TIMEOUT }
    }

    /// The silence after which the node is suspected, for a request that may take `upload` to get there.
    pub(super) fn overdue_after(&self, access: Access, upload: Duration) -> Duration {
        let limit = upload + Duration::from_millis(self.timing.overdue_after_ms(access));
        // A full link drops packets.
        if self.is_narrow() { limit.max(BUSY_FOR) } else { limit }
    }

    /// The expected time for moving so many bytes. Zero unless the link is narrow.
    pub(super) fn transfer_time(&self, sent: usize, received: usize) -> Duration {
        if !self.is_narrow() {
            return Duration::ZERO;
        }
        let time_ms = |bytes: usize, rate: Option<u64>| rate.map_or(0, |rate| bytes as u64 / rate.max(1));
        Duration::from_millis(time_ms(sent, self.upload_bytes_per_ms) + time_ms(received, self.download_bytes_per_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_millis(400);

    /// A link that has taken this measurement three times.
    fn link_after(measure: impl Fn(&mut Link)) -> Link {
        let mut link = Link::default();
        link.timing.responded(Access::Read);
        (0..3).for_each(|_| measure(&mut link));
        link
    }

    /// The bottleneck, and whether reads and writes get the longer timeout.
    fn verdict(link: &Link) -> (Option<Bottleneck>, [bool; 2]) {
        let is_awaited = |access| link.envelope_timeouts(access).lost_after == EXCHANGE_TIMEOUT;
        (link.bottleneck(), [Access::Read, Access::Write].map(is_awaited))
    }

    #[test]
    fn a_node_that_is_reported_as_slow_is_waited_for() {
        for (access, took, expected) in [
            (Access::Write, LONG / 100, (None, [false, false])),
            (Access::Write, LONG, (Some(Bottleneck::Disk), [false, true])),
            (Access::Read, LONG, (Some(Bottleneck::Link), [true, true])),
        ] {
            assert_eq!(verdict(&link_after(|link| link.measure(access, 100, took))), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_report_the_timeouts_and_the_estimate_of_a_narrow_link_expire_together() {
        let link = link_after(|link| link.record_transfer(Some(Access::Write), 200_000, 0, LONG));
        assert_eq!(verdict(&link), (Some(Bottleneck::Link), [true, true]));
        assert_eq!(link.transfer_time(400_000, 0), 2 * LONG);
        tokio::time::advance(NARROW_FOR).await;
        assert_eq!(verdict(&link), (None, [false, false]));
        assert_eq!(link.transfer_time(400_000, 0), Duration::ZERO);
        assert_eq!(link.permit_timeout(), PERMIT_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_transfer_is_forgotten() {
        let link = link_after(|link| link.record_progress(1_000, LONG));
        for (wait, expected) in
            [(Duration::ZERO, (true, true)), (BUSY_FOR, (false, true)), (NARROW_FOR, (false, false))]
        {
            tokio::time::advance(wait).await;
            assert_eq!((link.is_busy(), link.is_narrow()), expected);
        }
    }
}
