//! Requests that fail at the one step of a job at which that could lose a key. Few seeds get there.

use std::cell::Cell;
use std::rc::Rc;

use serde_json::json;
use tokio::time::sleep;
use virtual_time::kernel::{Sent, kernel};
use virtual_time::network::Loss;
use virtual_time::{Machine, eventually, ms, now, secs, simulate};

use super::bulk::{apply, key, put_of, restart_on, until_voting};
use crate::cluster::{Cluster, Files, Program, Server, Shape};

/// From now on, loses the requests of this route for which `is_lost` holds. Returns their count.
fn lose(route: &str, mut is_lost: impl FnMut(&Sent<'_>) -> bool + 'static) -> Rc<Cell<usize>> {
    let (start, lost) = (format!("POST /internal/{route}"), Rc::new(Cell::new(0)));
    let count = Rc::clone(&lost);
    let saboteur = move |sent: Sent<'_>| {
        let is_lost = sent.bytes.starts_with(start.as_bytes()) && is_lost(&sent);
        count.update(|count| count + usize::from(is_lost));
        is_lost.then_some(Loss::Request)
    };
    kernel(|kernel| kernel.saboteur = Some(Box::new(saboteur)));
    lost
}

/// Whether a request is more than a probe, which would end the suspicion that a failure causes.
fn has_content(sent: &Sent<'_>) -> bool {
    let head = String::from_utf8_lossy(sent.bytes);
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    length.is_some_and(|length| length.parse::<usize>().unwrap() > 40)
}

/// The only node is replaced, while a second kvfront writes keys that do not reach the newcomer.
#[test]
fn a_ring_change_outlasts_a_failed_listing_in_the_joint_phase() {
    simulate(async || {
        let cluster = Cluster::start(Shape {
            nodes: 1,
            rf: 1,
            front_flags: "--repair-keys-per-sec=100".to_owned(),
            ..Shape::default()
        })
        .await;
        let (driver, writer) = (&cluster.fronts[0], &cluster.fronts[1]);
        let newcomer = Server::new(Program::Kvstore, "new", Machine::add(), "");
        apply(driver, 1_000..1_200, &put_of(1)).await;
        // The other one takes the lease meanwhile.
        writer.pause();
        writer.machine.cut(newcomer.machine);
        driver.machine.link(|link| link.delay = ms(10));
        let body = json!({"nodes": [newcomer.entry()]});
        eventually("it begins", secs(5), async || {
            driver.request("PUT /ring", body.clone()).await.ok()
        })
        .await;
        sleep(ms(500)).await;
        writer.resume();
        let mut written = Vec::new();
        let write = async {
            for key in (0..1_000).map(key) {
                written.extend((writer.put(&key, 1).await.status == 200).then_some(key));
                sleep(ms(20)).await;
            }
        };
        let until_joint = async { while cluster.nodes[0].get("/status").await.body["phase"] != "joint" {} };
        tokio::select! {
            () = write => panic!("the change has not reached its joint phase"),
            () = until_joint => {}
        }
        writer.kill();
        let until = now() + ms(600);
        let lost = lose("page", move |sent| sent.at < until);
        eventually("it completes", secs(120), async || {
            let status = driver.get("/ring/change").await.ok()?;
            (status["last_change"] == "completed")
                .then_some(())
                .ok_or(status.to_string())
        })
        .await;
        assert!(lost.get() > 0 && !written.is_empty());
        for key in written {
            driver.get(&format!("/kv/{key}")).await.ok().expect(&key);
        }
    });
}

#[test]
fn a_refill_retries_the_keys_that_it_could_not_commit_again() {
    simulate(async || {
        let cluster = Cluster::start(Shape {
            fronts: 1,
            front_flags: "--hint-flush-sec=3600 --repair-every-sec=86400".to_owned(),
            ..Shape::default()
        })
        .await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        let mut own = Vec::new();
        for key in (0..30).map(key) {
            let explained = front.get(&format!("/explain/{key}")).await.ok().unwrap();
            own.extend((explained["nodes"][2]["name"] != "n0").then_some(key));
        }
        // The hints keep these keys from being at rest, so they are not simply copied.
        node.kill();
        apply(front, 0..30, &put_of(1)).await;
        let until = now() + secs(4);
        let lost = lose("exchange", move |sent| sent.at < until && has_content(sent));
        restart_on(node, &Files::default());
        until_voting(node, secs(30)).await;
        // Before a handoff or a comparison makes up for the refill.
        front.kill();
        assert!(lost.get() > 0 && !own.is_empty());
        for key in own {
            node.get(&format!("/kv/{key}")).await.ok().expect(&key);
        }
    });
}
