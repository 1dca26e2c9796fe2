//! Messages as readable text, for counterexamples and for traces of simulated clusters.

use crate::paxos::message::Request;
use crate::{Ballot, State};

/// A ballot in short: milliseconds since `epoch_ms`, the counter, and the coordinator's incarnation, such as `0.1/2`.
#[must_use]
pub fn ballot(ballot: Ballot, epoch_ms: u64) -> String {
    if ballot.is_zero() {
        return "0".to_owned();
    }
    let ms = i128::from(ballot.time.unix_ms()) - i128::from(epoch_ms);
    let counter = ballot.time.to_bits() & u64::from(u16::MAX);
    format!("{ms}.{counter}/{}", ballot.incarnation)
}

/// A request as text. `state` formats the state that it carries, if any.
#[must_use]
pub fn request(request: &Request, epoch_ms: u64, state: impl Fn(&State) -> String) -> String {
    let short = |ballot| self::ballot(ballot, epoch_ms);
    match request {
        Request::Read => "read".to_owned(),
        Request::ReadDigest => "read digest".to_owned(),
        Request::Prepare { ballot } => format!("prepare {}", short(*ballot)),
        Request::Accept { ballot, state: to, blind, reserve, .. } => {
            let blind = if *blind { ", blind" } else { "" };
            let reserve = reserve.map_or_else(String::new, |ballot| format!(", reserve {}", short(ballot)));
            format!("accept {} = {}{blind}{reserve}", short(*ballot), state(to))
        }
        Request::Install { ballot, state: to } => format!("install {} = {}", short(*ballot), state(to)),
        Request::Copy { ballot, state: to } => format!("copy {} = {}", short(*ballot), state(to)),
        Request::Forget { ballot } => format!("forget {}", short(*ballot)),
        Request::Retire { ballot } => format!("retire {}", short(*ballot)),
        Request::Collect { ballot } => format!("collect {}", short(*ballot)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::HlcTime;

    #[test]
    fn a_request_names_its_ballots_and_what_it_writes() {
        let at =
            |ms: u64, counter: u64| Ballot { time: HlcTime::from_bits((1_000 + ms) << 16 | counter), incarnation: 7 };
        let state = State {
            value: Some("5".into()),
            version: at(3, 1),
            fence: 0,
            expires_at_ms: None,
            lineage: crate::state::Lineage::default(),
        };
        let ranks = Request::Install { ballot: at(3, 1), state };
        let value = |state: &State| state.value.as_deref().unwrap_or("∅").to_owned();
        assert_eq!(request(&ranks, 1_000, value), "install 3.1/7 = 5");
        let first = Request::Prepare { ballot: Ballot::default() };
        assert_eq!(request(&first, 1_000, value), "prepare 0");
    }
}
