//! The results of increments in a lineage.
//!
//! A result is an entry of [`Lineage::changes`] right before its change. Its ballot has the change's time and incarnation 0, which no
//! coordinator has, and its id holds the bits of the value. Releases without increments took it for one more change, and may have
//! shortened stored lineages. A result then went before its change or together with it, so it is lost at worst, and never attached to
//! another change.

use super::{Lineage, RESULT_INCARNATION, RequestId, is_result};
use crate::paxos::ballot::Ballot;

impl Lineage {
    /// Remembers the value that the newest change has returned, for as long as that change.
    pub(crate) fn set_last_result(&mut self, value: i64) {
        if let Some(change @ (made, _)) = self.changes.pop() {
            let marker = Ballot { time: made.time, incarnation: RESULT_INCARNATION };
            self.changes.extend([(marker, RequestId(value.cast_unsigned())), change]);
        }
    }

    /// The value that the increment at `made` has returned, if it is remembered.
    #[must_use]
    pub(crate) fn result_of(&self, made: Ballot) -> Option<i64> {
        let index = self.changes.iter().position(|(ballot, _)| *ballot == made)?;
        let entry @ (_, RequestId(bits)) = self.changes.get(index.checked_sub(1)?)?;
        is_result(entry).then_some(bits.cast_signed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paxos::ballot::HlcTime;
    use crate::state::{Descent, LINEAGE_KEEP_MS, LINEAGE_MAX};

    fn at(ms: u64) -> Ballot {
        Ballot { time: HlcTime::from_unix_ms(ms), incarnation: 7 }
    }

    /// One increment per millisecond from 1 on. Each has its time as request id, and the negative time as result.
    fn counted(increments: u64) -> Lineage {
        let mut lineage = Lineage::default();
        for ms in 1..=increments {
            lineage.push(at(ms), RequestId(ms));
            lineage.set_last_result(-ms.cast_signed());
        }
        lineage
    }

    /// `Lineage::push` of programs that predate increments, for a recent change.
    fn push_without_knowing_results(lineage: &mut Lineage, ballot: Ballot, request: RequestId) {
        lineage.changes.push((ballot, request));
        let dropped = lineage.changes.len().saturating_sub(LINEAGE_MAX);
        for (made, _) in lineage.changes.drain(..dropped) {
            lineage.since = lineage.since.max(made);
        }
    }

    #[test]
    fn results_do_not_take_the_place_of_changes() {
        let lineage = Lineage::from_bytes(&counted(100).to_bytes()).unwrap();
        assert_eq!((lineage.since, lineage.remembered().count()), (at(68), LINEAGE_MAX));
        for ms in 1..=100 {
            let remembered = (ms > 68).then_some(ms);
            assert_eq!(lineage.made_by(RequestId(ms)), remembered.map(at));
            assert_eq!(lineage.result_of(at(ms)), remembered.map(|ms| -ms.cast_signed()));
        }
        assert_eq!(lineage.blind_root(), None);
    }

    #[test]
    fn a_result_is_not_taken_for_a_request_or_for_the_result_of_another_change() {
        let mut lineage = counted(1);
        lineage.push(at(2), RequestId(2));
        assert_eq!(lineage.made_by(RequestId((-1_i64).cast_unsigned())), None);
        assert_eq!(lineage.result_of(at(2)), None);
    }

    #[test]
    fn a_result_grows_old_with_its_change() {
        let mut lineage = counted(2);
        lineage.push(at(2 + LINEAGE_KEEP_MS), RequestId(3));
        assert_eq!((lineage.since, lineage.changes.len()), (at(1), 3));
        assert_eq!(lineage.result_of(at(2)), Some(-2));
    }

    #[test]
    fn an_older_program_loses_results_but_never_confuses_them() {
        let mut lineage = counted(32);
        for ms in 33..70 {
            push_without_knowing_results(&mut lineage, at(ms), RequestId(ms));
            for made in 1..=32 {
                let result = lineage.result_of(at(made));
                assert!(result.is_none_or(|value| value == -made.cast_signed()), "{lineage:?}");
                assert_ne!(lineage.descent(at(made)), Descent::NotPart);
            }
            assert_eq!(lineage.blind_root(), None);
            if ms == 33 {
                assert_eq!(lineage.made_by(RequestId(17)), Some(at(17)));
                assert_eq!((lineage.result_of(at(17)), lineage.result_of(at(18))), (None, Some(-18)));
            }
        }
    }
}
