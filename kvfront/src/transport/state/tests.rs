use std::sync::Arc;

use http_client::Credentials;
use register::paxos::proposer::Limits;
use service::clock::system_clock;

use super::*;
use crate::clocks::Clocks;
use crate::ring::Backend;
use crate::transport::Endpoint;
use Standing::{Blank, Returned, Voting};

const FILLING: Standing = Standing::Filling { above: Ballot::ZERO };

fn report(incarnation: u64, commit: u64, standing: Standing) -> SelfReport {
    SelfReport {
        epoch: Epoch(1),
        clock: HlcTime::from_unix_ms(1_000),
        received_unix_ms: 1_000,
        round_trip: Duration::from_millis(800),
        incarnation,
        commit,
        floor: Ballot::ZERO,
        standing,
    }
}

fn read(incarnation: u64, commit: u64, standing: Standing) -> Event<'static> {
    Event::Responded(Access::Read, report(incarnation, commit, standing))
}

fn polled(generation: u64, report: SelfReport) -> Event<'static> {
    Event::WriterResponded { report, generation, is_idle: true }
}

const fn planned(is_postponed: bool) -> Event<'static> {
    Event::Planned { is_postponed, counted: None }
}

fn endpoint() -> Endpoint {
    let clocks = Arc::new(Clocks::new(500, Limits::default(), system_clock()));
    Endpoint::new(Backend::parse("http://node:1").unwrap(), Credentials::default(), clocks)
}

fn status(node: &Endpoint) -> NodeStatus {
    node.state().status(Instant::now(), true)
}

/// The published view, which must be that of the state.
fn view(node: &Endpoint) -> NodeView {
    assert_eq!(node.view(), node.state().view());
    node.view()
}

/// What the node may be used for.
fn uses(node: &Endpoint) -> String {
    let view = view(node);
    let uses = [
        ("quorum", view.may_count()),
        ("source", view.is_source()),
        ("copy", view.may_take_copy()),
        ("reads", view.serves_reads()),
    ];
    Vec::from_iter(uses.into_iter().filter_map(|(name, may)| may.then_some(name))).join(" ")
}

const ALL_USES: &str = "quorum source copy reads";

#[test]
fn a_node_is_admitted_returns_on_old_files_and_is_refilled() {
    let node = endpoint();
    assert_eq!((view(&node).lifecycle, &*uses(&node)), (Lifecycle::Unknown, ""));
    for (event, lifecycle, expected) in [
        (read(1, 0, Blank), Lifecycle::Blank, ""),
        (read(1, 9, Voting), Lifecycle::Voting, ALL_USES),
        (read(1, 5, Returned), Lifecycle::Returned, ""),
        (planned(true), Lifecycle::Postponed, ""),
        // Another kvfront may begin the refill before this one plans again.
        (read(2, 5, FILLING), Lifecycle::Filling, "quorum"),
        (read(2, 6, Voting), Lifecycle::Voting, ALL_USES),
    ] {
        node.apply(event);
        assert_eq!((view(&node).lifecycle, &*uses(&node)), (lifecycle, expected));
    }
}

#[test]
fn a_voter_that_has_gone_back_is_used_for_nothing_until_it_has_started_on_its_newest_files() {
    let node = endpoint();
    node.apply(read(1, 9, Voting));
    node.apply(Event::Failed("restarting"));
    for (commit, standing, lifecycle, expected) in [
        (5, Voting, Lifecycle::RolledBack, ""),
        (12, Voting, Lifecycle::RolledBack, ""),
        (12, Blank, Lifecycle::Blank, ""),
        (9, Returned, Lifecycle::Returned, ""),
        (9, Voting, Lifecycle::Voting, ALL_USES),
    ] {
        let files = Files { incarnation: 1, commit, standing, start_commit: None };
        let at_send = node.state().commits;
        assert_eq!(
            node.apply(Event::FilesReported(&at_send, files)).wakes_workers,
            commit == 5 || standing == Returned
        );
        node.apply(polled(1, report(1, commit, standing)));
        assert!(view(&node).responds());
        assert_eq!((view(&node).lifecycle, &*uses(&node)), (lifecycle, expected));
    }
}

fn granted() -> IdentityState {
    IdentityState::Granted(http::HeaderValue::from_static("00000000000000ab/n0"))
}

#[test]
fn each_loss_of_contact_ends_by_its_own_proof() {
    let node = endpoint();
    let denied = IdentityState::Denied("another node".into());
    for (event, contact, expected) in [
        (polled(1, report(1, 0, Voting)), Contact::Silent, ""),
        (read(1, 0, Voting), Contact::Responding, ALL_USES),
        (Event::Overdue(Access::Write, "late"), Contact::Silent, ""),
        (read(1, 0, Voting), Contact::DiskHung, "reads"),
        (polled(1, report(1, 0, Voting)), Contact::Responding, ALL_USES),
        (Event::Identified(denied), Contact::Excluded, ""),
        (Event::Identified(granted()), Contact::Silent, ""),
        (read(1, 0, Voting), Contact::Responding, ALL_USES),
        (Event::DocumentPushed(Some(AdoptionError::Stranger)), Contact::Excluded, ""),
        // A response that was on its way proves nothing.
        (read(1, 0, Voting), Contact::Excluded, ""),
        (Event::DocumentPushed(None), Contact::Responding, ALL_USES),
    ] {
        let was_suspected = status(&node).suspected;
        let has_recovered = node.apply(event).has_recovered;
        assert_eq!((view(&node).contact, &*uses(&node)), (contact, expected));
        assert_eq!(has_recovered, was_suspected && !status(&node).suspected);
    }
}

#[test]
fn a_grant_outlasts_a_failed_identity_request() {
    let (node, granted) = (endpoint(), granted());
    let wakes_workers = [(); 2].map(|()| node.apply(Event::Identified(granted.clone())).wakes_workers);
    assert_eq!(wakes_workers, [true, false]);
    node.apply(Event::Identified(IdentityState::Unreached("refused".into())));
    assert_eq!(node.state().identity, granted);
}

#[test]
fn full_memory_stops_new_keys_and_a_full_disk_longer_values_too() {
    let node = endpoint();
    let memory = Some(kv_api::MemoryStatus { records: 9, max_records: 9 });
    let disk = serde_json::from_str(r#"{"state":"full","free_bytes":0,"total_bytes":9,"reserve_bytes":1}"#).unwrap();
    for (capacity, expected) in [
        (kv_api::Capacity { disk: None, memory }, [true, false, false]),
        (kv_api::Capacity { disk, memory: None }, [true, true, false]),
        (kv_api::Capacity::default(), [false; 3]),
    ] {
        node.apply(Event::CapacityReported(capacity));
        let lacks_room = [None, Some(1), Some(50_000)].map(|old_bytes| view(&node).lacks_room(old_bytes, 50_000));
        assert_eq!(lacks_room, expected, "{capacity:?}");
    }
}

#[test]
fn a_node_s_clock_is_known_once_it_votes_and_changes_are_reported() {
    let node = endpoint();
    assert!(node.apply(read(1, 0, Blank)).wakes_workers && !status(&node).learnt);
    assert!(status(&node).error.unwrap().contains("being set up"));
    assert!(!node.apply(read(1, 0, Blank)).wakes_workers);
    assert!(node.apply(polled(1, report(1, 1, Voting))).wakes_workers && status(&node).learnt);
    assert_eq!(status(&node).error, None);
    assert!(node.apply(polled(1, report(2, 1, Voting))).wakes_workers);
}

#[tokio::test(start_paused = true)]
async fn silence_suspicion_and_skew_each_wake_the_probe() {
    for (event, after_sec) in [(planned(false), 5), (Event::Failed("down"), 1), (Event::Skewed(900), 1)] {
        let (node, began) = (endpoint(), Instant::now());
        node.apply(read(1, 0, Voting));
        tokio::join!(node.until_probe_needed(Duration::from_secs(5)), async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            node.apply(event);
        });
        assert_eq!(began.elapsed().as_secs(), after_sec);
    }
}

#[test]
fn a_slow_response_is_not_a_wrong_clock() {
    let node = endpoint();
    for (received_unix_ms, ahead_ms) in [(1_700, 0), (3_000, -1_200), (600, 400)] {
        let report = SelfReport { received_unix_ms, ..report(1, 0, Voting) };
        node.apply(Event::Responded(Access::Read, report));
        assert_eq!(status(&node).clock_ahead_ms, Some(ahead_ms));
    }
}

#[test]
fn the_highest_commit_of_each_incarnation_is_remembered() {
    let node = endpoint();
    let highest = |incarnations: [u64; 2]| incarnations.map(|incarnation| node.state().commits.highest(incarnation));
    for (incarnation, commit, standing) in [(1, 10, Voting), (1, 7, Voting), (2, 3, Voting), (2, 99, Returned)] {
        node.apply(read(incarnation, commit, standing));
    }
    assert_eq!(highest([1, 2]), [Some(10), Some(3)]);
    for incarnation in 3..30 {
        node.apply(read(incarnation, 1, Voting));
    }
    assert_eq!(highest([1, 29]), [None, Some(1)]);
    node.apply(polled(1, report(29, 1, Voting)));
    node.apply(polled(2, report(30, 1, Voting)));
    assert_eq!(highest([29, 30]), [Some(u64::MAX), Some(1)], "a refill has replaced it");
}

#[test]
fn a_rejection_for_skew_shows_in_the_status() {
    let node = endpoint();
    node.apply(Event::Skewed(-3_600_000));
    let status = status(&node);
    assert_eq!((status.clock_ahead_ms, status.clock_refusals), (Some(-3_600_000), 1));
    assert!(status.is_skewed && view(&node).is_skewed);
}
