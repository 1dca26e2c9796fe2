//! The general fault: single requests from a kvfront to a node fail, before or after their effect. It reaches the error paths of all jobs.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use virtual_time::kernel::{Sent, kernel};
use virtual_time::network::Loss;
use virtual_time::{ms, note, now};

use super::exceptions::Exception;
use super::plan::Dice;
use super::world::World;
use crate::cluster::Server;

/// A kvfront suspects a node for a while after a broken connection.
const SUSPECTED_FOR: Duration = ms(300);
/// The longest timeout of a connection.
const SILENCE: Duration = ms(3_100);
/// A burst outlasts the retries of an operation.
const BURST_MS: u64 = 2_300;
const BURST_EVERY_MS: u64 = 6_000;
/// A sweep begins again after this many requests in a row have passed.
const SWEEP_STEPS: usize = 10;

/// Which requests of a route fail.
#[derive(Clone, Copy)]
enum Pattern {
    PerMille(usize),
    /// One more passes after each failure. So a job that starts over fails at each of its steps in turn, and not only at the first ones.
    Sweep,
    /// All of them, for a while.
    Bursts,
}

impl Pattern {
    fn draw(dice: &Dice, route: &str, has_one_node: bool) -> Self {
        use Pattern::{Bursts, PerMille, Sweep};
        dice.pick(match route {
            // No job gets far if all nodes are always suspected.
            "node?all_clear" if !has_one_node => &[PerMille(0), PerMille(0), PerMille(20), PerMille(100)][..],
            "exchange" if !has_one_node => &[PerMille(0), PerMille(0), PerMille(20), Bursts, Bursts],
            "exchange" => &[PerMille(0), PerMille(100), PerMille(500), Sweep, Bursts],
            _ => &[
                PerMille(0),
                PerMille(50),
                PerMille(200),
                PerMille(500),
                Sweep,
                Sweep,
                Sweep,
            ],
        })
    }
}

/// Lets requests fail for some time, if this run has that fault. Each route has its own pattern.
pub fn fail_some(world: &World, dice: Dice) {
    fail_some_to(world, dice, &world.cluster().nodes);
}

/// Like [`fail_some`]. In half of the cases, only requests to one of these nodes fail.
pub fn fail_some_to(world: &World, dice: Dice, nodes: &[Rc<Server>]) {
    if !world.plan.has_request_faults || dice.one_in(6) {
        return;
    }
    let until = now() + dice.time(&[6_000, 12_000, 30_000]);
    world.requests_fail_until.set(until);
    // With one node, all promises still hold.
    let only = dice.one_in(2).then(|| dice.pick(nodes).name.clone());
    note(format_args!(
        "requests to {} fail until {until:.3?}",
        only.as_deref().unwrap_or("all nodes")
    ));
    let (exceptions, report) = (world.exceptions.clone(), Rc::clone(&world.report));
    let (mut patterns, mut sweeps) = (BTreeMap::new(), BTreeMap::new());
    let saboteur = move |sent: Sent<'_>| {
        if sent.at > until || only.as_ref().is_some_and(|only| only != sent.server) {
            return None;
        }
        let (route, front, node) = (route_of(sent.bytes)?, sent.client.to_owned(), sent.server.to_owned());
        let draw = || Pattern::draw(&dice, route, only.is_some());
        let fails = match *patterns.entry(route.to_owned()).or_insert_with(draw) {
            Pattern::PerMille(chance) => dice.below(1_000) < chance,
            Pattern::Bursts => (until - sent.at).as_millis() as u64 % BURST_EVERY_MS < BURST_MS,
            Pattern::Sweep => {
                let sweep = sweeps.entry((route.to_owned(), front.clone(), node.clone()));
                let (passed, step) = sweep.or_insert((0, 0));
                let fails = passed == step;
                (*passed, *step) = if fails {
                    (0, (*step + 1) % SWEEP_STEPS)
                } else {
                    (*passed + 1, *step)
                };
                fails
            }
        };
        report
            .borrow_mut()
            .count(format_args!("failed /internal/{route}"), fails);
        if !fails {
            return None;
        }
        let loss = match dice.below(8) {
            0..4 => Loss::Request,
            4..6 => Loss::Response,
            6 => Loss::Silence,
            _ => Loss::Late(dice.time(&[20, 400, 3_000])),
        };
        tracing::debug!(
            "at {:.3?}, /internal/{route} from {front} to {node} fails: {loss:?}",
            sent.at
        );
        let silence = if loss == Loss::Silence { SILENCE } else { SUSPECTED_FOR };
        let (exception, lasts) = match route {
            // Operations wait while their node is sent a newer ring document.
            "exchange" | "ring" => (Exception::Unusable { front, node }, silence),
            // After a jump, no operation begins until the nodes confirm the time. Each attempt waits for the slowest of them.
            "identity" => (Exception::Unusable { front, node }, SILENCE),
            _ => (Exception::Suspected { front, node }, silence),
        };
        exceptions.add(exception, sent.at..=sent.at + lasts);
        Some(loss)
    };
    kernel(|kernel| kernel.saboteur = Some(Box::new(saboteur)));
}

/// The route of a request that begins with these bytes. A parameter that names an action makes a route of its own.
fn route_of(bytes: &[u8]) -> Option<&str> {
    let mut parts = bytes
        .strip_prefix(b"POST /internal/")?
        .split(|byte| b" =".contains(byte));
    str::from_utf8(parts.next()?).ok()
}

pub fn stop_failing(world: &World) {
    world.requests_fail_until.set(now());
    kernel(|kernel| kernel.saboteur = None);
}
