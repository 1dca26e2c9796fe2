//! Scripted histories of an outage and its handoff, with two and three copies. Each is right as the rules stand, and wrong without one.

use std::collections::VecDeque;

use crate::command::{Answer, Command, Expect};
use crate::mutants::{Mutant, ScriptedMutant, inject, inject_scripted};
use crate::paxos::acceptor::{Change, decide};
use crate::paxos::proposer::{Action, Consistency, Coordinator, Event, Limits, Members, Operation, Outcome, Retry};
use crate::repair::hinted_handoff::Handoff;
use crate::repair::maintenance::{self, Ended};
use crate::{Ballot, HlcTime, Key, Lineage, Lists, Record, Reply, Request, RequestId, State};

const NOW_MS: u64 = 1_000;

fn ballot(time: u64) -> Ballot {
    Ballot { time: HlcTime::from_unix_ms(time), incarnation: 1 }
}

fn state(time: u64) -> State {
    State {
        value: Some(time.to_string().into()),
        version: ballot(time),
        fence: 0,
        expires_at_ms: None,
        lineage: Lineage::default(),
    }
}

/// The nodes of one key, each with its record and its floor: `rf` homes, then the spares.
struct Nodes {
    rf: usize,
    held: Vec<(Option<Record>, Ballot)>,
    /// The requests since the last operation or handoff began.
    log: Vec<Request>,
}

impl Nodes {
    fn new(rf: usize) -> Self {
        let (held, log) = (vec![(None, Ballot::ZERO); 2 * rf - 1], Vec::new());
        Self { rf, held, log }
    }

    fn serve(&mut self, rank: usize, request: &Request) -> Reply {
        let (record, floor) = &mut self.held[rank];
        let decision = decide(record.as_ref(), *floor, request);
        match decision.change {
            Change::Nothing => {}
            Change::Put(new) => *record = Some(new),
            Change::Remove { floor: new } => (*record, *floor) = (None, new),
        }
        self.log.push(request.clone());
        decision.reply
    }

    /// Returns whether all these nodes have accepted.
    fn write(&mut self, ranks: impl IntoIterator<Item = usize>, time: u64) -> bool {
        let accept =
            Request::Accept { ballot: ballot(time), state: state(time), blind: false, reserve: None, hint_for: None };
        let mut replies = ranks.into_iter().map(|rank| self.serve(rank, &accept));
        replies.all(|reply| matches!(reply, Reply::Accepted { .. }))
    }

    /// A quorum that leaves out all homes but the first.
    fn first_home_and_spares(&self) -> Vec<usize> {
        [0].into_iter().chain(self.rf..self.held.len()).collect()
    }

    fn hand_off(&mut self, spare: usize) -> Ended {
        let Record { accepted, state, .. } = self.held[spare].0.clone().unwrap();
        let handoff = Handoff::new(accepted, state.unwrap(), self.rf, spare, self.held.len());
        self.log.clear();
        maintenance::run(handoff, |rank, request| Some(self.serve(rank, request)))
    }

    fn holders_of(&self, time: u64) -> usize {
        let records = self.held.iter().filter_map(|(record, _)| record.as_ref());
        records.filter(|record| record.accepted == ballot(time)).count()
    }

    fn mere_promises(&self) -> usize {
        let records = self.held.iter().filter_map(|(record, _)| record.as_ref());
        records.filter(|record| record.state.is_none()).count()
    }

    /// Runs a command while the first home is down. `before` runs before each request, with its round and rank. It may drop the request.
    fn run(&mut self, command: Command, mut before: impl FnMut(&mut Self, u32, usize) -> bool) -> Answer {
        let members = Members {
            lists: Lists::one(self.rf, self.held.len()),
            names: (0..self.held.len()).map(|rank| rank.to_string().into()).collect(),
            suspected: (0..self.held.len()).map(|rank| rank == 0).collect(),
        };
        let (retry, mut coordinator) = (Retry::Never(RequestId(1)), Coordinator::new(7, 500, Limits::default(), 7));
        let mut operation = Operation::new(Key::data("k"), command, retry, Consistency::Quorum, members, true);
        let mut actions = VecDeque::from(operation.handle(&mut coordinator, NOW_MS, Event::Start));
        self.log.clear();
        loop {
            match actions.pop_front().expect("a quorum responds") {
                Action::Done(Outcome::Answered { answer, .. }) => return answer,
                Action::Done(outcome) => panic!("{outcome:?}"),
                Action::Send { round, rank: 0, .. } => {
                    let failed = Event::Failed { round, rank: 0, delivered: false, reason: String::new() };
                    actions.extend(operation.handle(&mut coordinator, NOW_MS, failed));
                }
                Action::Send { round, rank, request } if before(self, round, rank) => {
                    let reply = self.serve(rank, &request);
                    actions.extend(operation.handle(&mut coordinator, NOW_MS, Event::Reply { round, rank, reply }));
                }
                Action::Send { .. } | Action::Wake { .. } => {}
            }
        }
    }
}

/// `history` returns whether it has ended well.
fn assert_exposes(mutant: ScriptedMutant, rfs: &[usize], history: fn(&mut Nodes) -> bool) {
    for (rf, injected) in rfs.iter().flat_map(|rf| [(*rf, Some(mutant)), (*rf, None)]) {
        inject_scripted(injected);
        assert_eq!(history(&mut Nodes::new(rf)), injected.is_none(), "RF={rf}, {injected:?}");
    }
}

fn cas_from(old: u64) -> Command {
    Command::Cas { expect: Expect::Value(old.into()), new: "0".into(), fence: None }
}

#[test]
fn an_absent_key_takes_a_second_round_and_no_commit() {
    for rf in [2, 3] {
        let mut nodes = Nodes::new(rf);
        nodes.held.iter_mut().for_each(|(_, floor)| *floor = ballot(9));
        // With three copies, each round has another quorum.
        let responds = |_: &mut Nodes, round, rank| rf == 2 || rank != round as usize;
        assert_eq!(nodes.run(Command::Get, responds), Answer::Absent);
        assert!(nodes.log.iter().all(Request::is_read));
        assert_eq!(nodes.log.len(), rf * rf);

        assert!(!nodes.run(cas_from(5), responds).reports_change());
        assert_eq!(nodes.mere_promises(), 2 * rf - 2);
    }
}

#[test]
fn floors_that_keep_rising_do_not_keep_a_read_going() {
    let mut nodes = Nodes::new(2);
    let answer = nodes.run(Command::Get, |nodes, round, rank| {
        nodes.held[rank].1 = ballot(round.into());
        true
    });
    assert_eq!(answer, Answer::Absent);
    assert_eq!(nodes.mere_promises(), 2);
}

#[test]
fn a_handoff_between_two_replies_hides_no_key() {
    for rf in [2, 3] {
        for (mutant, command) in
            [(Mutant::ForgottenWitnessInRead, Command::Get), (Mutant::ForgottenWitnessInPrepare, cas_from(5))]
        {
            for injected in [Some(mutant), None] {
                inject(injected);
                let mut nodes = Nodes::new(rf);
                nodes.write(nodes.first_home_and_spares(), 5);
                let answer = nodes.run(command.clone(), |nodes, round, rank| {
                    if (round, rank) == (1, rf) {
                        // The promises of a prepare stop a record that is not known to be chosen, but not this one.
                        for home in 1..rf {
                            let (ballot, state) = (ballot(5), state(5));
                            nodes.serve(home, &Request::Install { ballot, state });
                        }
                        assert_eq!(nodes.hand_off(rank), Ended::Done(true));
                    }
                    true
                });
                let is_found = matches!(answer, Answer::Value { .. }) || answer.reports_change();
                assert_eq!(is_found, injected.is_none(), "RF={rf}, {injected:?}");
            }
        }
    }
}

/// With two copies, both homes hold the key after either event, so no second round can miss it.
#[test]
fn a_refill_and_a_handoff_do_not_hide_a_key_twice() {
    assert_exposes(ScriptedMutant::AnyFloorConfirms, &[3], |nodes| {
        nodes.write([0, 1, 4], 5);
        nodes.held[3].1 = ballot(1);
        let answer = nodes.run(Command::Get, |nodes, round, rank| {
            match (round, rank) {
                // The second spare has lost its disk. Its refill has committed the key again, also on the first.
                (1, 4) => {
                    nodes.held[4] = (None, ballot(6));
                    assert!(nodes.write([0, 1, 3], 7));
                }
                (2, 3) => assert_eq!(nodes.hand_off(3), Ended::Done(true)),
                _ => {}
            }
            // The second home is slow.
            rank != 1 || round > 2
        });
        answer != Answer::Absent
    });
}

#[test]
fn a_handoff_reads_no_value_and_sends_one_to_each_home_that_lacks_it() {
    for rf in [2, 3] {
        let mut nodes = Nodes::new(rf);
        nodes.write(0..rf, 1);
        nodes.write(1..=rf, 5);
        assert_eq!(nodes.hand_off(rf), Ended::Done(true));
        let installs = nodes.log.iter().filter(|request| matches!(request, Request::Install { .. }));
        assert!(installs.count() == 1 && !nodes.log.contains(&Request::Read), "{:?}", nodes.log);
        assert_eq!(nodes.holders_of(5), rf);
    }
}

#[test]
fn an_older_state_is_not_taken_for_the_hint() {
    assert_exposes(ScriptedMutant::AnyDigestIsHint, &[2, 3], |nodes| {
        nodes.write(0..nodes.rf, 1);
        nodes.write(1..=nodes.rf, 5);
        nodes.hand_off(nodes.rf);
        nodes.holders_of(5) >= nodes.rf
    });
}

#[test]
fn a_hint_that_was_not_chosen_passes_no_promise() {
    assert_exposes(ScriptedMutant::UnchosenHintInstalled, &[2, 3], |nodes| {
        nodes.write(0..nodes.rf, 1);
        nodes.write([nodes.rf], 5);
        // A CAS has found the first value on all homes.
        for home in 0..nodes.rf {
            nodes.serve(home, &Request::Prepare { ballot: ballot(9) });
        }
        nodes.hand_off(nodes.rf);
        let is_chosen = nodes.holders_of(5) >= nodes.rf;
        is_chosen != nodes.write(0..nodes.rf, 9)
    });
}

#[test]
fn a_home_that_ignores_the_hint_does_not_cost_its_quorum() {
    assert_exposes(ScriptedMutant::InstallTrusted, &[2, 3], |nodes| {
        nodes.write(1..=nodes.rf, 5);
        nodes.held[0].1 = ballot(6);
        nodes.hand_off(nodes.rf);
        nodes.holders_of(5) >= nodes.rf
    });
}

#[test]
fn a_newer_home_without_the_fence_is_found_after_the_install() {
    for rf in [2, 3] {
        let mut nodes = Nodes::new(rf);
        nodes.write([0], 7);
        nodes.write(1..=rf, 5);
        for (record, _) in &mut nodes.held[1..=rf] {
            record.as_mut().unwrap().state.as_mut().unwrap().fence = 3;
        }
        assert_eq!(nodes.hand_off(rf), Ended::Settle);
        assert_eq!((nodes.holders_of(5), nodes.holders_of(7)), (rf, 1));
    }
}
