//! The general fault: single requests from a kvfront to a node fail, before or after their effect. It reaches the error paths of all jobs.
//!
//! A job gets nowhere while all its routes fail, so most faults are aimed at a few routes of the job that is about to run.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use virtual_time::kernel::{Sent, kernel};
use virtual_time::network::Loss;
use virtual_time::{ms, note, now};

use super::exceptions::{Exception, Period};
use super::plan::Dice;
use super::world::World;
use crate::cluster::Server;

/// The routes of each job. Those that move its data are listed more than once.
pub const REFILL: &[&str] = &["refill", "refill", "refill", "exchange", "node", "page"];
pub const RING_CHANGE: &[&str] = &["exchange", "exchange", "page", "page", "hashes", "ring"];
pub const REPAIR: &[&str] = &["exchange", "exchange", "page", "page", "hashes"];
pub const CLIENTS: &[&str] = &["exchange", "scan?validate", "changes", "changes", "expired", "page"];

/// A kvfront suspects a node for a while after a broken connection.
const SUSPECTED_FOR: Duration = ms(300);
/// The longest timeout of a connection.
const SILENCE: Duration = ms(3_100);
/// A burst outlasts the retries of an operation.
const BURST: Duration = ms(2_300);
/// A sweep begins again after this many requests in a row have passed.
const SWEEP_STEPS: usize = 10;

/// Which requests of a route fail.
#[derive(Debug, Clone, Copy)]
enum Pattern {
    PerMille(usize),
    /// One more passes after each failure. So a job that starts over fails at each of its steps in turn, and not only at the first ones.
    Sweep,
    /// Once this many have passed, all of them for a [`BURST`]. So an operation fails between any two others.
    BurstAfter(usize),
}

impl Pattern {
    fn draw(dice: &Dice, route: &str, is_aimed: bool) -> Self {
        use Pattern::{BurstAfter, PerMille, Sweep};
        match route {
            "exchange" | "node?all_clear" if !is_aimed => PerMille(dice.pick(&[0, 0, 20, 100])),
            _ if !is_aimed => dice.pick(&[PerMille(0), PerMille(50), PerMille(200), Sweep]),
            "exchange" if dice.one_in(2) => BurstAfter(dice.pick(&[2, 5, 20, 60]) + dice.below(3)),
            _ => dice.pick(&[PerMille(200), PerMille(400), Sweep]),
        }
    }
}

/// The requests of one route from one kvfront to one node.
#[derive(Default)]
struct Flow {
    passed: usize,
    step: usize,
    fails_until: Duration,
}

impl Flow {
    fn fails(&mut self, pattern: Pattern, dice: &Dice, now: Duration) -> bool {
        let fails = match pattern {
            _ if now < self.fails_until => return true,
            Pattern::PerMille(chance) => dice.below(1_000) < chance,
            Pattern::Sweep => self.passed == self.step,
            Pattern::BurstAfter(count) => self.passed == count,
        };
        self.passed += 1;
        if fails {
            (self.passed, self.step) = (0, (self.step + 1) % SWEEP_STEPS);
            if let Pattern::BurstAfter(_) = pattern {
                self.fails_until = now + BURST;
            }
        }
        fails
    }
}

/// The requests that fail at present.
#[derive(Default)]
pub struct Failing {
    pub until: Duration,
    /// With one node, all promises still hold.
    only: Option<String>,
    /// Empty for all routes.
    aimed_at: Vec<&'static str>,
    patterns: BTreeMap<String, Pattern>,
    flows: BTreeMap<[String; 3], Flow>,
    /// By kvfront, when all its operations fail.
    blackouts: BTreeMap<String, Period>,
}

impl Failing {
    fn fails(&mut self, dice: &Dice, route: &str, sent: &Sent<'_>) -> bool {
        if route == "exchange"
            && self
                .blackouts
                .get(sent.client)
                .is_some_and(|period| period.contains(&sent.at))
        {
            return true;
        }
        let is_aimed = self.aimed_at.contains(&route);
        let is_spared = self.only.as_ref().is_some_and(|only| only != sent.server);
        // A job may read from other nodes than it writes to.
        let reads_elsewhere = route == "page" && self.aimed_at.contains(&"exchange");
        let is_hit = (is_aimed || self.aimed_at.is_empty()) && (!is_spared || reads_elsewhere);
        is_hit && sent.at < self.until && {
            let pattern = self
                .patterns
                .entry(route.to_owned())
                .or_insert_with(|| Pattern::draw(dice, route, is_aimed));
            let flow = self.flows.entry([route, sent.client, sent.server].map(str::to_owned));
            flow.or_default().fails(*pattern, dice, sent.at)
        }
    }
}

/// Lets requests of a job fail for some time, if this run has that fault. Those to one of `nodes` may be the only ones.
pub fn fail_some(world: &World, dice: &Dice, routes: &[&'static str], nodes: &[Rc<Server>]) {
    if !world.plan.has_request_faults {
        return;
    }
    let failing = Failing {
        until: now() + dice.time(&[6_000, 12_000, 30_000]),
        only: dice.one_in(2).then(|| dice.pick(nodes).name.clone()),
        aimed_at: dice.shuffled(routes.to_vec())[..dice.pick(&[0, 1, 1, 2, 3])].to_vec(),
        ..Failing::default()
    };
    let (routes, only, until) = (&failing.aimed_at, failing.only.as_deref(), failing.until);
    let routes = if routes.is_empty() {
        "all routes".to_owned()
    } else {
        routes.join(", ")
    };
    note(format_args!(
        "requests to {} fail until {until:.3?}: {routes}",
        only.unwrap_or("all nodes")
    ));
    world.failing.replace(failing);
}

/// Lets the operations fail that a client is about to cause, if this run has that fault. Its kvfront still sees the nodes.
pub fn black_out(world: &World, dice: &Dice, front: &Server) {
    if world.plan.has_request_faults {
        let begins = now() + dice.time(&[0, 0, 10, 300]);
        note(format_args!("the operations of {} fail from {begins:.3?}", front.name));
        world
            .failing
            .borrow_mut()
            .blackouts
            .insert(front.name.clone(), begins..=begins + BURST);
    }
}

pub fn install(world: Rc<World>, dice: Dice) {
    let saboteur = move |sent: Sent<'_>| {
        let route = route_of(sent.bytes)?;
        let fails = world.failing.borrow_mut().fails(&dice, route, &sent);
        world
            .report
            .borrow_mut()
            .count(format_args!("loss of /internal/{route}"), fails);
        if !fails {
            return None;
        }
        let loss = match dice.below(8) {
            0..4 => Loss::Request,
            4..6 => Loss::Response,
            6 => Loss::Silence,
            _ => Loss::Late(dice.time(&[20, 400, 3_000])),
        };
        let (front, node) = (sent.client.to_owned(), sent.server.to_owned());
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
        world.exceptions.add(exception, sent.at..=sent.at + lasts);
        Some(loss)
    };
    kernel(|kernel| kernel.saboteur = Some(Box::new(saboteur)));
}

pub fn uninstall() {
    kernel(|kernel| kernel.saboteur = None);
}

/// The route of a request that begins with these bytes. A parameter that names an action makes a route of its own.
fn route_of(bytes: &[u8]) -> Option<&str> {
    let mut parts = bytes
        .strip_prefix(b"POST /internal/")?
        .split(|byte| b" =".contains(byte));
    str::from_utf8(parts.next()?).ok()
}
