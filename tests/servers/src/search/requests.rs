//! The general fault: single requests from a kvfront to a node fail, before or after their effect. It reaches the error paths of all jobs.
//!
//! A job gets nowhere while all its routes fail, so most faults are aimed at a few routes of the job that is about to run.

use std::rc::Rc;
use std::time::Duration;

use register::membership::NodeRequest;
use register::message::NodeEnvelope;
use virtual_time::kernel::{Sent, kernel};
use virtual_time::network::Loss;
use virtual_time::{ms, note, now};

use super::exceptions::Exception;
use super::patterns::{BURST, Blackout, Failing, draw_loss};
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
/// Each late request holds a socket, and all servers share the open files of one real process.
const MAX_LATE: usize = 200;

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
    let routes = if routes.is_empty() { "all routes".to_owned() } else { routes.join(", ") };
    note(format_args!("requests to {} fail until {until:.3?}: {routes}", only.unwrap_or("all nodes")));
    world.failing.replace(failing);
}

/// Lets the operations fail that a client is about to cause, if this run has that fault. Its kvfront's other requests still pass.
pub fn black_out(world: &World, dice: &Dice, front: &Server) {
    if !world.plan.has_request_faults {
        return;
    }
    let all = world.scope(None);
    let mut nodes = dice.shuffled(all.nodes.clone());
    if dice.one_in(2) {
        // In a larger ring, some keys keep their quorum.
        nodes.truncate(all.tolerance() + 1 + dice.below(nodes.len() - all.list + 1) / 2);
    }
    let (begins, loss) = (now() + dice.time(&[0, 0, 3, 10, 300]), draw_loss(dice));
    note(format_args!("the operations of {} on {} fail from {begins:.3?}: {loss:?}", front.name, nodes.join(", ")));
    let period = begins..=begins + BURST;
    let blackouts = &mut world.failing.borrow_mut().blackouts;
    blackouts.insert(front.name.clone(), Blackout { period, nodes, loss });
}

pub fn install(world: Rc<World>, dice: Dice) {
    let mut late_arrivals = Vec::new();
    let saboteur = move |sent: Sent<'_>| {
        let route = route_of(&sent)?;
        let loss = world.failing.borrow_mut().loss(&dice, route, &sent);
        world.report.borrow_mut().count(format_args!("failed request to /internal/{route}"), loss.is_some());
        let mut loss = loss?;
        late_arrivals.retain(|arrival| *arrival > sent.at);
        match loss {
            Loss::Late(_) if late_arrivals.len() >= MAX_LATE => loss = Loss::Request,
            Loss::Late(delay) => late_arrivals.push(sent.at + delay),
            _ => {}
        }
        let (front, node) = (sent.client.to_owned(), sent.server.to_owned());
        tracing::debug!("at {:.3?}, /internal/{route} from {front} to {node} fails: {loss:?}", sent.at);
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

/// The route of a request. A parameter that names an action makes a route of its own, and so do the frequent polls of a node's status.
fn route_of<'a>(sent: &Sent<'a>) -> Option<&'a str> {
    let mut parts = sent.bytes.strip_prefix(b"POST /internal/")?.split(|byte| b" =".contains(byte));
    let route = str::from_utf8(parts.next()?).ok()?;
    if route != "node" {
        return Some(route);
    }
    let request = [sent.bytes, &sent.rest.concat()].concat();
    let head_bytes = request.windows(4).position(|end| end == b"\r\n\r\n").expect("the head is sent at once") + 4;
    let envelope: NodeEnvelope = postcard::from_bytes(&request[head_bytes..]).expect("the body is sent with its head");
    Some(if envelope.request == NodeRequest::Status { "status" } else { route })
}
