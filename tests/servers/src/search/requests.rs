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

/// Lets requests fail for some time, if this run has that fault. Each route has its own chance.
pub fn fail_some(world: &World, dice: Dice) {
    fail_some_to(world, dice, &world.cluster().nodes);
}

/// Like [`fail_some`]. In half of the cases, only requests to one of these nodes fail.
pub fn fail_some_to(world: &World, dice: Dice, nodes: &[Rc<Server>]) {
    if !world.plan.has_request_faults || dice.one_in(4) {
        return;
    }
    let until = now() + dice.time(&[4_000, 12_000, 30_000]);
    // With one node, all promises still hold.
    let only = dice.one_in(2).then(|| dice.pick(nodes).name.clone());
    note(format_args!(
        "requests to {} fail until {until:.3?}",
        only.as_deref().unwrap_or("all nodes")
    ));
    let (exceptions, report, mut chances) = (world.exceptions.clone(), Rc::clone(&world.report), BTreeMap::new());
    let saboteur = move |sent: Sent<'_>| {
        let route = sent
            .bytes
            .strip_prefix(b"POST /internal/")?
            .split(|byte| *byte == b' ')
            .next()?;
        // Parameters that name an action make a route of their own.
        let route = str::from_utf8(route).unwrap().split('=').next()?;
        if sent.at > until || only.as_ref().is_some_and(|only| only != sent.server) {
            return None;
        }
        let per_mille = *chances.entry(route.to_owned()).or_insert_with(|| {
            // All clients need this route, and no job gets far if all nodes are always suspected.
            let is_busy = only.is_none() && ["exchange", "node?all_clear"].contains(&route);
            dice.pick(if is_busy {
                &[0, 0, 5, 20, 100]
            } else {
                &[0, 30, 150, 300, 600]
            })
        });
        let fails = dice.below(1_000) < per_mille;
        report
            .borrow_mut()
            .count(format_args!("failed /internal/{route}"), fails);
        if !fails {
            return None;
        }
        let late = Loss::Late(dice.time(&[20, 400, 3_000]));
        let loss = dice.pick(&[
            Loss::Request,
            Loss::Request,
            Loss::Response,
            Loss::Response,
            Loss::Silence,
            late,
        ]);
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
        exceptions.add(exception, sent.at..=sent.at + lasts);
        Some(loss)
    };
    kernel(|kernel| kernel.saboteur = Some(Box::new(saboteur)));
}

pub fn stop_failing() {
    kernel(|kernel| kernel.saboteur = None);
}
