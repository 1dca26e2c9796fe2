mod advice;
mod mock;
mod zones;

use clap::Parser;
use kv_api::{ChangeEnd, NodeStanding, RingPhase, RingStatus};
use serde_json::json;
use service::Shutdown;

use self::mock::{DELETE, GET, Mock, PUT, fails, loses, shows};
use super::failure::Failure;
use super::report::{Outcome, Report};
use super::testing::{ring, waiting, with};
use super::{Args, act, meter, progress};

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: Args,
}

fn args(urls: &str, words: &str) -> Result<Args, clap::Error> {
    let line = format!("ring {words} --url {urls} --data-dir /nonexistent");
    Cli::try_parse_from(line.split(' ')).map(|cli| cli.args)
}

async fn command(urls: &str, words: &str) -> Result<Report, Failure> {
    act(&args(urls, words).unwrap(), &Shutdown::new()).await
}

async fn assert_fails(urls: &str, words: &str, code: u8, part: &str) {
    let failure = command(urls, words).await.unwrap_err();
    assert!(failure.exit_code() == code && failure.to_string().contains(part), "{words}: {failure:?}");
}

fn abandoned(number: u64, nodes: &str) -> RingStatus {
    let last_change = Some(ChangeEnd::Abandoned);
    with(ring(number, nodes), |status| status.last_change = last_change)
}

#[tokio::test]
async fn each_edit_sends_the_whole_ring_with_its_number() {
    let new = |name: &str| json!({"name": name, "url": format!("http://{name}:1")});
    for (words, nodes, rf) in [
        (
            "add d=http://d:1,e=http://e:1 http://f:1 --rf 3",
            json!(["a", "b", "c", new("d"), new("e"), {"url": "http://f:1"}]),
            3,
        ),
        ("remove a HTTP://B:9000/ --rf 1", json!(["c"]), 1),
        ("remove c=http://c:9000", json!(["a", "b"]), 2),
        (
            "replace http://a:9000 d=http://d:1 c http://e:1",
            json!(["b", {"name": "d", "url": "http://d:1", "replaces": "a"}, {"url": "http://e:1", "replaces": "c"}]),
            2,
        ),
        ("rf 3", json!(["a", "b", "c"]), 3),
    ] {
        let mock = Mock::start([shows(GET, &ring(7, "a b c")), shows(PUT, &ring(8, "a b c +d"))]).await;
        let report = command(&mock.url, &format!("{words} --no-wait")).await.unwrap();
        assert_eq!((report.outcome, report.exit_code()), (Some(Outcome::Running), 0));
        assert_eq!(mock.bodies(PUT), [json!({"nodes": nodes, "rf": rf, "if_number": 7})], "{words}");
    }
}

#[tokio::test]
async fn an_edit_that_does_not_fit_the_ring_is_not_sent() {
    let mock = Mock::start([shows(GET, &ring(1, "a b c"))]).await;
    for (words, code, part) in [
        ("remove x", 1, "\"x\" is not in the ring; one of a, b, c"),
        ("remove a=http://b:9000", 1, "is not in the ring"),
        ("remove a http://a:9000", 2, "a is named twice"),
        ("remove a b c", 1, "no node would be left"),
        ("add a=http://new:1", 1, "a at http://a:9000 is already in the ring"),
        ("add x=https://b:9000", 1, "b at http://b:9000 is already in the ring"),
        ("replace a a=http://new:1", 1, "give the new node a new name"),
        ("replace a d=http://d:1 b", 2, "\"b\" has no NEW node"),
        ("replace a d", 2, "NEW: got \"d\""),
        ("abandon", 1, "no change is under way"),
    ] {
        assert_fails(&mock.url, words, code, part).await;
    }
    for words in ["add", "add d", "add d:9000", "rf 0", "replace a", "status --timeout 0"] {
        assert!(args(&mock.url, words).is_err(), "{words}");
    }
    let busy = Mock::start([shows(GET, &ring(2, "a b c +d"))]).await;
    assert_fails(&busy.url, "rf 3", 1, "another change is under way (d joins)").await;
    for url in ["a:9000", "127.0.0.1:24000", "localhost"] {
        assert_fails(url, "status", 2, "its scheme is missing").await;
    }
}

#[tokio::test]
async fn edited_backends_are_not_taken_for_the_ring() {
    let mut edited = ring(1, "a b d");
    for node in &mut edited.nodes[..2] {
        (node.up, node.standing, node.error) = (false, None, Some("another ring".to_owned()));
    }
    edited.nodes[2].standing = Some(NodeStanding::Blank);
    let mock = Mock::start([shows(GET, &edited)]).await;
    for (words, part) in [
        ("add d=http://d:9000", "d is in this kvfront's BACKENDS, but no node"),
        ("remove c", "\"c\" is not in this kvfront's BACKENDS"),
        ("replace c d=http://d:9000", "a: another ring"),
    ] {
        assert_fails(&mock.url, words, 1, part).await;
    }
}

#[tokio::test]
async fn a_change_is_followed_through_a_restart_to_what_comes_next() {
    let mock = Mock::start([
        shows(GET, &ring(1, "a b c")),
        shows(PUT, &ring(2, "-a b c +d")),
        fails(GET, 503, "starting"),
        shows(GET, &ring(1, "a b c")),
        shows(GET, &ring(4, "b c d")),
    ])
    .await;
    let report = command(&mock.url, "replace a d=http://d:9000").await.unwrap();
    assert_eq!(report.exit_code(), 0);
    assert_eq!(
        report.text(),
        "The change is complete.\n\
         ring 4, RF 2: settled\n\
         NODE  URL            ROLE    STATE  RECORDS  SHARE\n\
         b     http://b:9000  member  up     100      25 %\n\
         c     http://c:9000  member  up     100      25 %\n\
         d     http://d:9000  member  up     100      25 %\n\
         You can switch off a now. Nodes inside `dronedispatch up` stop only with it.\n\
         Each kvfront must have these settings before its next start; none needs a restart now. With old ones it may not find the ring,\n\
         or take wiped nodes for a new, empty cluster. Only `dronedispatch up` needs no update.\n  \
         BACKENDS=b=http://b:9000,c=http://c:9000,d=http://d:9000\n  RF=2\n\
         With Compose, put them in the file .env as:\n  \
         KV_BACKENDS=b=http://b:9000,c=http://c:9000,d=http://d:9000\n  RF=2\n"
    );
    let json = json!(report);
    assert_eq!(json!([json["outcome"], json["switch_off"], json["number"]]), json!(["completed", ["a"], 4]));
}

#[tokio::test]
async fn the_next_kvfront_takes_over() {
    let first = Mock::start([shows(GET, &ring(1, "a b c")), fails(PUT, 503, "shutting down")]).await;
    let steps = [shows(GET, &ring(1, "a b c")), shows(PUT, &ring(2, "a b -c")), shows(GET, &ring(4, "a b"))];
    let second = Mock::start(steps).await;
    let report = command(&format!("{},{}", first.url, second.url), "remove c").await.unwrap();
    assert_eq!(report.outcome, Some(Outcome::Completed));
    assert!(report.text().contains("Warning: with fewer than 3 nodes"));
}

#[tokio::test]
async fn the_newest_status_counts() {
    let behind = Mock::start([shows(GET, &ring(1, "a b c"))]).await;
    let ahead = Mock::start([shows(GET, &ring(2, "a b c +d"))]).await;
    let text = command(&format!("{},{}", behind.url, ahead.url), "status").await.unwrap().text();
    assert!(text.starts_with("ring 2, RF 2: d joins\ncopying 40 %: 400 keys copied, 600 left, about 30 s\n"), "{text}");
}

#[tokio::test]
async fn a_lost_response_does_not_lose_the_change() {
    let lost = |then: &RingStatus| {
        Mock::start([shows(GET, &ring(1, "a b c")), loses(PUT), fails(PUT, 409, "the ring is 2"), shows(GET, then)])
    };
    let ours = lost(&ring(2, "a b c +d")).await;
    let report = command(&ours.url, "add http://d:9000 --no-wait").await.unwrap();
    assert_eq!(report.outcome, Some(Outcome::Running));
    let theirs = lost(&ring(2, "a b c +e")).await;
    assert_fails(&theirs.url, "add http://d:9000", 1, "the ring is 2").await;
    let never = Mock::start([shows(GET, &ring(1, "a b c")), loses(PUT)]).await;
    assert_fails(&never.url, "rf 3 --timeout 1", 3, "may or may not take effect").await;
}

#[tokio::test]
async fn what_others_do_to_the_change_decides_the_exit_code() {
    let later = |status: RingStatus| with(status, |status| status.began_at_ms = Some(2_000));
    for (end, outcome, code, switch_off) in [
        (abandoned(3, "a b c"), Outcome::Abandoned, 1, vec!["d"]),
        (later(ring(4, "a b c +e")), Outcome::Superseded, 1, vec!["d"]),
        (later(ring(5, "a b c d +e")), Outcome::Completed, 0, vec![]),
    ] {
        let mock = Mock::start([shows(GET, &ring(2, "a b c +d")), shows(GET, &end)]).await;
        let report = command(&mock.url, "status --watch").await.unwrap();
        assert_eq!((report.outcome, report.exit_code()), (Some(outcome), code));
        assert_eq!(report.switch_off, switch_off);
    }
}

#[tokio::test]
async fn silence_ends_the_wait() {
    let mock = Mock::start([shows(GET, &ring(2, "a b c +d")), fails(GET, 503, "no quorum")]).await;
    assert_fails(&mock.url, "status --watch --timeout 1", 3, "no quorum").await;
    assert_fails(&mock.url, "status", 4, "no quorum").await;
}

#[tokio::test]
async fn ctrl_c_leaves_the_change_running() {
    let mock = Mock::start([shows(GET, &ring(2, "a b c +d"))]).await;
    let (args, shutdown) = (args(&mock.url, "status --watch").unwrap(), Shutdown::new());
    let interrupt = async {
        while mock.bodies(GET).len() < 2 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        shutdown.stop();
    };
    let (result, ()) = tokio::join!(act(&args, &shutdown), interrupt);
    assert_eq!(result.unwrap_err(), Failure::StoppedFollowing);
    assert!(mock.bodies(DELETE).is_empty());
}

#[tokio::test]
async fn abandoning_is_repeated_only_for_the_same_change() {
    let changing = ring(2, "a b c +d");
    let again = Mock::start([
        shows(GET, &changing),
        loses(DELETE),
        shows(GET, &changing),
        shows(DELETE, &abandoned(3, "a b c")),
    ])
    .await;
    let report = command(&again.url, "abandon").await.unwrap();
    assert_eq!((report.exit_code(), report.switch_off), (0, vec!["d".to_owned()]));

    let another = with(ring(4, "a b c +e"), |status| status.began_at_ms = Some(2_000));
    for (then, part) in [(another, "another one has begun"), (ring(4, "a b c d"), "was completed before")] {
        let mock = Mock::start([shows(GET, &changing), loses(DELETE), shows(GET, &then)]).await;
        assert_fails(&mock.url, "abandon", 1, part).await;
        assert_eq!(mock.bodies(DELETE).len(), 1);
    }
}

#[tokio::test]
async fn a_server_that_cannot_do_it_says_why() {
    let lacks =
        |engine: &str| Mock::start([fails(GET, 404, "Not Found"), ("GET /cluster", 200, json!({"engine": engine}))]);
    assert_fails(&lacks("etcd").await.url, "rf 3", 1, "keeps its keys in etcd").await;
    assert_fails(&lacks("?").await.url, "rf 3", 4, "a kvfront of this release is expected").await;
    let new = Mock::start([shows(GET, &ring(1, "a b c"))]).await;
    let mixed = format!("{},{}", new.url, lacks("kvstore").await.url);
    assert_fails(&mixed, "rf 3", 4, "a kvfront of this release is expected").await;
    assert!(new.bodies(PUT).is_empty());

    for (code, part) in [(409, "kvfront rejects it: the reason"), (403, "API_KEY of an administrator")] {
        let mock = Mock::start([shows(GET, &ring(1, "a b c")), fails(PUT, code, "the reason")]).await;
        assert_fails(&mock.url, "rf 3", 1, part).await;
    }
}

#[test]
fn the_bar_fits_the_terminal() {
    let status = ring(2, "a b c +d");
    assert_eq!(meter::bar(&status, 80), "[########............] copying 40 %: 400 keys copied, 600 left, about 30 s");
    assert_eq!(meter::bar(&status, 13), "copying 40 %");
    let stuck = meter::bar(&waiting(status.clone(), "d\n\x1b[2J"), 200);
    assert!(stuck.contains("600 left; waiting: d") && !stuck.contains(['\n', '\x1b']), "{stuck}");
    let joint = with(status, |status| status.phase = RingPhase::Joint);
    assert!(meter::bar(&joint, 80).starts_with("[####################] joint"));
}

#[test]
fn figures_hold_at_their_extremes() {
    let counted = |keys_copied, keys_left| {
        with(ring(2, "a b c +d"), |status| {
            status.keys_copied = keys_copied;
            status.keys_left = keys_left;
        })
    };
    assert_eq!(progress::percent(&counted(Some(0), Some(0))), Some(100));
    assert_eq!(progress::percent(&counted(Some(u64::MAX), Some(u64::MAX))), Some(50));
    assert_eq!(progress::line(&counted(None, None)), "copying: the keys are being counted");
}
