//! Reads: one home sends the state, the other a digest of its own.

use std::sync::Mutex;

use super::*;

/// The requests sent, with their receivers.
type Asked = Arc<Mutex<Vec<(usize, Request)>>>;

/// A cluster that holds `"1"`, the log of further requests, and the coordinator.
fn cluster() -> (Cluster, Asked, Coordinator) {
    let (mut cluster, mut coordinator) = (Cluster::new(), coordinator(7));
    answer(cluster.run(&mut coordinator, put("1"), never(1)));
    let asked = Asked::default();
    let noted = Arc::clone(&asked);
    cluster.fate = Box::new(move |rank, request| {
        noted.lock().unwrap().push((rank, request.clone()));
        Fate::Arrives
    });
    (cluster, asked, coordinator)
}

fn read(cluster: &mut Cluster, coordinator: &mut Coordinator) -> Option<Arc<str>> {
    match answer(cluster.run(coordinator, Command::Get, never(2))) {
        Answer::Value { value, .. } => Some(value),
        Answer::Absent => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_state_is_reported_once() {
    let (mut cluster, asked, mut coordinator) = cluster();
    assert_eq!(read(&mut cluster, &mut coordinator).as_deref(), Some("1"));
    assert_eq!(*asked.lock().unwrap(), [(0, Request::Read), (1, Request::ReadDigest)]);
}

#[test]
fn a_node_with_another_digest_is_read_in_full_and_the_newest_is_written_back() {
    for newer in [0, 1] {
        let (mut cluster, asked, mut coordinator) = cluster();
        let ballot = coordinator.clock.ballot(cluster.now_ms + 1);
        let mut state = cluster.state(newer).clone();
        (state.value, state.version) = (Some("2".into()), ballot);
        let accept = Request::Accept { ballot, state, blind: false, reserve: None, hint_for: None };
        assert!(matches!(cluster.serve(newer, &accept), Reply::Accepted { .. }));
        assert_eq!(read(&mut cluster, &mut coordinator).as_deref(), Some("2"));
        let asked = asked.lock().unwrap();
        let reads: Vec<_> = asked.iter().filter(|(_, request)| request.is_read()).collect();
        let (in_full, digest) = (Request::Read, Request::ReadDigest);
        assert_eq!(reads, [&(0, in_full.clone()), &(1, digest), &(1, in_full)]);
        assert_eq!((cluster.value(0), cluster.value(1)), (Some("2"), Some("2")));
    }
}

#[test]
fn a_digest_is_followed_by_a_full_read_when_the_other_home_is_silent_or_fails() {
    for is_silent in [true, false] {
        let (mut cluster, asked, mut coordinator) = cluster();
        let noted = Arc::clone(&asked);
        cluster.fate = Box::new(move |rank, request| {
            noted.lock().unwrap().push((rank, request.clone()));
            match rank {
                0 if is_silent => Fate::Lost,
                0 => Fate::Fails,
                _ => Fate::Arrives,
            }
        });
        assert_eq!(read(&mut cluster, &mut coordinator).as_deref(), Some("1"));
        assert!(asked.lock().unwrap().contains(&(1, Request::Read)));
        assert_eq!(cluster.rounds, 2, "the read, and the copy for the spare");
    }
}

#[test]
fn two_states_under_one_ballot_are_found() {
    let (mut cluster, _, mut coordinator) = cluster();
    let record = cluster.nodes[1].0.as_mut().unwrap();
    record.state.as_mut().unwrap().value = Some("other".into());
    let outcome = cluster.run(&mut coordinator, Command::Get, never(2));
    assert!(matches!(outcome, Outcome::Corrupt { .. }), "{outcome:?}");
}

#[test]
fn nothing_has_no_digest() {
    let (mut cluster, mut coordinator) = (Cluster::new(), coordinator(7));
    assert_eq!(read(&mut cluster, &mut coordinator), None);
    assert_eq!(cluster.rounds, 1);
}
