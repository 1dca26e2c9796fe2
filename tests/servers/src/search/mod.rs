//! The search: each seed draws a cluster, its load and a few episodes of faults.
//!
//! | file | job |
//! |---|---|
//! | `plan.rs`, `world.rs` | The settings of a run, and its shared state |
//! | `episodes.rs`, `outages.rs`, `disks.rs`, `rings.rs`, `faults.rs` | What breaks, and when |
//! | `hot_keys.rs`, `cold_keys.rs`, `dormant.rs`, `scans.rs` | The clients |
//! | `history.rs` | Checks that responses are linearizable |
//! | `availability.rs` | Checks that requests succeed, and end in time |
//! | `watchers.rs` | Checks that streams are ordered and complete |
//! | `replicas.rs` | Checks what the nodes store |
//! | `command.rs` | `scripts/simulate-servers` |

mod availability;
mod cold_keys;
mod command;
mod disks;
mod dormant;
mod episodes;
mod faults;
mod history;
mod hot_keys;
mod outages;
mod plan;
mod replicas;
mod rings;
mod scans;
mod watchers;
mod world;

use futures_util::future::join_all;

use self::plan::Dice;
use self::watchers::Watcher;
use self::world::{COLD, World};
use crate::engine::child::Runner;
use crate::engine::{note, now};

#[test]
fn seeds() {
    command::search(&Runner::new(run));
}

#[test]
fn a_seed_sends_the_same_bytes_at_the_same_times_with_and_without_logs() {
    let runner = Runner::new(run);
    let totals = |log| {
        let output = runner.run(0, log).unwrap_or_else(|output| panic!("{output}"));
        output.lines().last().unwrap().to_owned()
    };
    assert_eq!(totals(None), totals(Some("debug")));
}

async fn run(seed: u64) {
    let dice = &Dice::new(seed);
    let world = World::start(dice).await;
    dormant::create(&world).await;
    cold_keys::create(&world, &dice.fork()).await;
    let watchers: Vec<_> = (0..world.plan.watchers)
        .map(|_| Watcher::start(&world, dice.fork()))
        .collect();
    let check_at_rest = async |prefix: &str| {
        let stored = replicas::wait_for_rest(&world, prefix).await;
        world.check();
        join_all(watchers.iter().map(|watcher| watcher.check(prefix, &stored))).await;
    };
    for _ in 0..world.plan.episodes {
        let (clients, episode) = (dice.fork(), dice.fork());
        tokio::join!(
            hot_keys::beside(&world, &clients, episodes::run_one(&world, &episode)),
            cold_keys::poll_list(&world, dice.fork())
        );
        if dice.one_in(3) {
            check_at_rest(COLD).await;
        }
        world.check();
    }
    note("the faults have ended");
    tokio::time::sleep(world.history.last_expiry().saturating_sub(now())).await;
    check_at_rest("").await;
    dormant::check(&world).await;
    scans::scan(&world, dice, "").await;
    world.check();
}
