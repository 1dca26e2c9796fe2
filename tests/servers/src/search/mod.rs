//! The search: each seed draws a cluster, its load and a few episodes of faults.
//!
//! | file | job |
//! |---|---|
//! | `plan.rs`, `world.rs`, `placement.rs` | The settings of a run, and its shared state |
//! | `episodes.rs`, `outages.rs`, `disks.rs`, `memory.rs`, `rings.rs`, `zones.rs`, `faults.rs`, `requests.rs`, `patterns.rs` | What breaks, and when |
//! | `hot_keys.rs`, `cold_keys.rs`, `dormant.rs`, `scans.rs`, `watchers.rs` | The clients |
//! | `exceptions.rs` | Which promises a fault lifts, and for how long |
//! | `history.rs` | Checks that responses are linearizable |
//! | `responses.rs`, `availability.rs` | Checks that requests succeed, and end in time |
//! | `events.rs` | Checks that streams are ordered and complete |
//! | `replicas.rs` | Checks what the nodes store, and that all servers come to rest |
//! | `command.rs`, `report.rs` | `scripts/simulate-servers`, and its summary |

mod availability;
mod cold_keys;
mod command;
mod disks;
mod dormant;
mod episodes;
mod events;
mod exceptions;
mod faults;
mod history;
mod hot_keys;
mod memory;
mod outages;
mod patterns;
mod placement;
mod plan;
mod replicas;
mod report;
mod requests;
mod responses;
mod rings;
mod scans;
mod watchers;
mod world;
mod zones;

use futures_util::future::join_all;
use virtual_time::child::Runner;
use virtual_time::{note, now};

use self::plan::{Dice, Plan};
use self::watchers::Watcher;
use self::world::{COLD, World};

#[test]
fn seeds() {
    command::search(&Runner::new(run));
}

#[test]
fn a_seed_sends_the_same_bytes_at_the_same_times_in_each_process_and_with_logs() {
    let runner = Runner::new(run);
    let has_all_parts = |seed: &u64| {
        let plan = Plan::draw(&Dice::new(*seed));
        plan.watchers == 4 && plan.clients > 0 && plan.has_request_faults && plan.cold_keys == 60
    };
    for seed in (0..).filter(has_all_parts).take(2) {
        let repeat = |output| runner.repeat(seed, output, Some("debug"));
        if let Err(output) = runner.run(seed, None).and_then(repeat) {
            panic!("seed {seed}:\n{output}");
        }
    }
}

async fn run(seed: u64) {
    let dice = &Dice::new(seed);
    let world = World::start(dice).await;
    requests::install(world.clone(), dice.fork());
    dormant::create(&world).await;
    cold_keys::rewrite(&world, &dice.fork(), 0).await;
    tokio::task::spawn_local(replicas::keep_checking_quorums(world.clone()));
    let watchers: Vec<_> = (0..world.plan.watchers).map(|_| Watcher::start(&world, dice.fork())).collect();
    let check_at_rest = async |prefix: &str| {
        let stored = replicas::wait_for_rest(&world, prefix).await;
        world.failing.take();
        check(&world);
        join_all(watchers.iter().map(|watcher| watcher.check(prefix, &stored))).await;
    };
    for _ in 0..world.plan.episodes {
        let (clients, episode) = (dice.fork(), dice.fork());
        tokio::join!(
            hot_keys::beside(&world, &clients, episodes::run_one(&world, &episode)),
            cold_keys::poll_list(&world, dice.fork()),
            cold_keys::expire_many(&world, dice.fork())
        );
        if dice.one_in(3) {
            check_at_rest(COLD).await;
        }
        check(&world);
    }
    note("the episodes have ended");
    // For the collection of the tombstones.
    requests::fail_some(&world, dice, requests::REPAIR, &world.cluster().nodes);
    tokio::time::sleep(world.history.last_expiry().saturating_sub(now())).await;
    check_at_rest("").await;
    if memory::is_squeezed(&world, dice) {
        let _full = memory::squeeze(&world, dice).await;
        check_at_rest("").await;
        memory::restore(&world).await;
    }
    requests::uninstall();
    replicas::check_idle().await;
    dormant::check(&world).await;
    scans::scan(&world, dice, "").await;
    check(&world);
    eprintln!("{}", world.report.borrow().to_line());
}

/// Judges the requests so far. None may be in progress.
fn check(world: &World) {
    world.history.check();
    availability::check(world);
}
