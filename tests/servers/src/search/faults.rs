//! Faults that pass, of one program or of its whole machine.

use std::iter::repeat;
use std::rc::Rc;
use std::slice;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::{sleep, timeout};
use virtual_time::network::RETRANSMIT_WITHIN;
use virtual_time::{Machine, ms, note, secs};

use super::exceptions::{Exception, Outage};
use super::plan::Dice;
use super::world::World;
use crate::cluster::{Program, Server};

/// They lie on both sides of the servers' timeouts: 0.1, 0.25, 1, 2, 3, 10 and 30 s.
const DURATIONS_MS: [u64; 12] = [120, 400, 400, 1_400, 1_400, 3_000, 3_000, 3_000, 6_000, 6_000, 15_000, 45_000];

/// Until then, servers may report themselves ready after a clock has jumped.
pub const CLOCK_NOTICED_WITHIN: Duration = ms(1_500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Kill,
    Stop,
    Pause,
    PowerCut,
    Suspend,
    Isolate,
    /// Several machines are cut off from the rest, but not from each other.
    CutOff,
    /// Some links, in one direction.
    Cut,
    /// Requests and responses are lost at random, so that jobs fail between any two steps.
    Resets,
    SlowLink,
    SlowDisk,
    FailedSyncs,
    WrongClock,
}

/// Waits a while for the state that a fault should meet. It may be too short to see.
pub async fn notice(node: &Server, field: &str, state: &str) {
    notice_in(node, "/status", |status| status[field] == state).await;
}

pub async fn notice_in(server: &Server, path: &str, shows: impl Fn(&Value) -> bool) {
    let poll = async {
        while !shows(&server.get(path).await.body) {
            sleep(ms(15)).await;
        }
    };
    drop(timeout(secs(5), poll).await);
}

/// Breaks these targets at about the same time, and returns when all faults have passed. `tolerance` more nodes may get a wrong clock.
pub async fn strike(world: &World, dice: Dice, servers: &[Rc<Server>], mut targets: Vec<Rc<Server>>, tolerance: usize) {
    use Fault::{
        Cut, FailedSyncs, Isolate, Kill, Pause, PowerCut, Resets, SlowDisk, SlowLink, Stop, Suspend, WrongClock,
    };
    targets.sort_by_key(|target| target.machine);
    targets.dedup_by_key(|target| target.machine);
    let on_machine = |machine: Machine| servers.iter().filter(move |server| server.machine == machine);
    let is_node = |server: &&Rc<Server>| server.program == Program::Kvstore;
    let mut choices = [Kill, Pause, Resets].repeat(2);
    choices.extend([Stop, PowerCut, Suspend, Isolate, Cut, SlowLink, SlowDisk, FailedSyncs]);
    // The clocks of a quorum are the cluster's time, so they cannot be wrong.
    let exposed_nodes = targets.iter().flat_map(|target| on_machine(target.machine)).filter(is_node);
    if world.plan.has_clock_faults && targets.len() == 1 && exposed_nodes.count() <= tolerance {
        choices.extend([WrongClock; 8]);
    }
    let draw = |target: &Rc<Server>| match world.pick(&dice, "", &choices) {
        fault @ (Kill | Stop | Pause) => (fault, vec![Rc::clone(target)]),
        fault => (fault, on_machine(target.machine).cloned().collect()),
    };
    let faults: Vec<(Fault, Vec<Rc<Server>>)> = targets.iter().map(draw).collect();
    let start = async |(fault, hit): &(Fault, Vec<Rc<Server>>)| {
        let dice = dice.fork();
        sleep(dice.time(&[0, 5, 30, 300])).await;
        // Each rejected write reopens the node's files, which takes much real time.
        let duration = dice.time(if *fault == FailedSyncs { &[400, 3_000] } else { &DURATIONS_MS });
        inflict(world, dice, *fault, hit, servers, duration).await;
    };
    join_all(faults.iter().map(start)).await;
}

/// Makes one node unavailable, from now on and for exactly this long.
pub async fn take_down(world: &World, dice: Dice, node: &Rc<Server>, duration: Duration) {
    let (fault, servers) =
        (dice.pick(&[Fault::Kill, Fault::Pause]), Vec::from_iter(world.cluster().servers().cloned()));
    inflict(world, dice, fault, slice::from_ref(node), &servers, duration).await;
}

/// Gives all these servers the same fault, from now on and for this long.
pub async fn fail_together(world: &World, dice: Dice, hit: &[Rc<Server>], servers: &[Rc<Server>], duration: Duration) {
    let faults = [Fault::Kill, Fault::Pause, Fault::PowerCut, Fault::Suspend];
    let fault = dice.pick(&faults);
    let mut groups = hit.to_vec();
    groups.sort_by_key(|server| server.machine);
    let is_one_fault = |a: &Rc<Server>, b: &Rc<Server>| a.machine == b.machine && !faults[..2].contains(&fault);
    let start = |hit| inflict(world, dice.fork(), fault, hit, servers, duration);
    join_all(groups.chunk_by(is_one_fault).map(start)).await;
}

/// Cuts the machines of these servers off from all others.
pub async fn cut_off(world: &World, dice: Dice, hit: &[Rc<Server>], servers: &[Rc<Server>], duration: Duration) {
    inflict(world, dice, Fault::CutOff, hit, servers, duration).await;
}

/// Kills and starts all kvfronts at once. Their jobs have to continue from what the nodes store.
pub async fn restart_fronts(world: &World, dice: &Dice, servers: &[Rc<Server>]) {
    restart_fronts_among(world, dice, servers, servers).await;
}

pub async fn restart_fronts_among(world: &World, dice: &Dice, hit: &[Rc<Server>], servers: &[Rc<Server>]) {
    let fronts = hit.iter().filter(|server| server.program == Program::Kvfront);
    let restart = |front| inflict(world, dice.fork(), Fault::Kill, slice::from_ref(front), servers, Duration::ZERO);
    join_all(fronts.map(restart)).await;
}

async fn inflict(
    world: &World,
    dice: Dice,
    fault: Fault,
    hit: &[Rc<Server>],
    servers: &[Rc<Server>],
    duration: Duration,
) {
    let (server, machine) = (&hit[0], hit[0].machine);
    note(format_args!(
        "{fault:?} of {} for {duration:.3?}",
        Vec::from_iter(hit.iter().map(|server| &*server.name)).join(", ")
    ));
    let mut outage = begin_outage(world, fault, hit, servers);
    let stalls = matches!(fault, Fault::Pause | Fault::PowerCut | Fault::Suspend | Fault::SlowLink);
    let stalled = hit.iter().filter(|_| stalls);
    let stalled = Vec::from_iter(stalled.map(|server| world.exceptions.begin(Exception::Stalled(server.name.clone()))));
    let usual_times = machine.hardware(|disk| (disk.read_time, disk.sync_time));
    match fault {
        Fault::Kill => server.kill(),
        Fault::Stop => server.stop().await,
        Fault::Pause => server.pause(),
        Fault::PowerCut => machine.cut_power(|| hit.iter().for_each(|server| server.kill())),
        Fault::Suspend => {}
        Fault::Isolate => machine.isolate(),
        Fault::CutOff => {
            let is_outside = |other: &&Rc<Server>| hit.iter().all(|inside| inside.machine != other.machine);
            for (inside, outside) in hit.iter().flat_map(|inside| repeat(inside).zip(servers.iter().filter(is_outside)))
            {
                inside.machine.cut(outside.machine);
                outside.machine.cut(inside.machine);
            }
        }
        Fault::Resets => machine.link(|link| link.reset_share = dice.pick(&[0.02, 0.1, 0.3])),
        Fault::Cut => {
            for other in servers
                .iter()
                .filter(|other| other.program != server.program && other.machine != machine && dice.one_in(2))
            {
                let (from, to) = dice.pick(&[(machine, other.machine), (other.machine, machine)]);
                from.cut(to);
                separate(&mut outage, servers, |front, node| {
                    [[from, to], [to, from]].contains(&[front.machine, node.machine])
                });
            }
        }
        Fault::SlowLink => {
            machine.link(|link| (link.delay, link.bits_per_sec) = (dice.time(&[10, 100, 700]), Some(10_000_000)))
        }
        Fault::SlowDisk => machine
            .hardware(|disk| (disk.read_time, disk.sync_time) = (dice.time(&[0, 2]), dice.time(&[150, 600, 4_000]))),
        Fault::FailedSyncs => machine.hardware(|disk| disk.fails_syncs = true),
        Fault::WrongClock => {
            machine.set_clock_offset_ms(dice.pick(&[-1, 1, 1]) * dice.pick(&[300, 700, 5_000, 3_600_000]));
        }
    }
    match fault {
        Fault::Suspend => machine.suspend(duration).await,
        _ => sleep(duration).await,
    }
    match fault {
        Fault::Kill | Fault::Stop => server.start(),
        Fault::Pause => server.resume(),
        Fault::PowerCut => {
            machine.heal();
            hit.iter().for_each(|server| server.start());
        }
        Fault::Suspend => {}
        Fault::Isolate | Fault::Cut => machine.heal(),
        Fault::CutOff => hit.iter().for_each(|server| server.machine.heal()),
        Fault::Resets => machine.link(|link| link.reset_share = 0.0),
        Fault::SlowLink => {
            // The fault lasts until the slow packets and syncs are done.
            machine.link(|link| link.bits_per_sec = None);
            sleep(machine.link(|link| std::mem::take(&mut link.delay))).await;
        }
        Fault::SlowDisk => {
            let slow = machine.hardware(|disk| disk.sync_time);
            machine.hardware(|disk| (disk.read_time, disk.sync_time) = usual_times);
            sleep(slow).await;
        }
        Fault::FailedSyncs => {
            machine.hardware(|disk| disk.fails_syncs = false);
            // A node stays ready through a short failure, but reopens its files only at its next probe.
            sleep(ms(300)).await;
        }
        Fault::WrongClock => machine.set_clock_offset_ms(0),
    }
    tokio::task::spawn_local(async {
        // The clients' held packets take this long to be sent again.
        sleep(RETRANSMIT_WITHIN).await;
        drop(stalled);
    });
    if matches!(fault, Fault::Suspend | Fault::WrongClock) {
        sleep(CLOCK_NOTICED_WITHIN).await;
    }
    outage.end();
}

/// Excuses exactly the pairs of a kvfront and a node that this fault comes between.
fn begin_outage(world: &World, fault: Fault, hit: &[Rc<Server>], servers: &[Rc<Server>]) -> Outage {
    let mut outage = world.exceptions.outage();
    let is_hit = |server: &Server| hit.iter().any(|other| other.name == server.name);
    separate(&mut outage, servers, |front, node| match fault {
        Fault::Cut => false,
        Fault::Isolate | Fault::CutOff => is_hit(front) != is_hit(node),
        Fault::SlowDisk | Fault::FailedSyncs => is_hit(node),
        _ => is_hit(front) || is_hit(node),
    });
    if matches!(fault, Fault::Kill | Fault::Stop | Fault::PowerCut | Fault::FailedSyncs | Fault::WrongClock) {
        let nodes = hit.iter().filter(|server| server.program == Program::Kvstore);
        nodes.for_each(|node| outage.loses_feed(node));
    }
    outage
}

fn separate(outage: &mut Outage, servers: &[Rc<Server>], is_between: impl Fn(&Server, &Server) -> bool) {
    let of = |program| servers.iter().filter(move |server| server.program == program);
    for front in of(Program::Kvfront) {
        let nodes = of(Program::Kvstore).filter(|node| is_between(front, node));
        nodes.for_each(|node| outage.separates(front, node));
    }
}
