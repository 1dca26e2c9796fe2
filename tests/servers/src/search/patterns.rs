//! Which requests fail, under the [general fault](super::requests).

use std::collections::BTreeMap;
use std::time::Duration;

use virtual_time::kernel::Sent;
use virtual_time::ms;
use virtual_time::network::Loss;

use super::exceptions::Period;
use super::plan::Dice;

/// A burst outlasts the retries of an operation.
pub const BURST: Duration = ms(2_300);
/// A sweep begins again after this many requests in a row have passed.
const SWEEP_STEPS: usize = 10;

/// Which requests of a route fail.
#[derive(Debug, Clone, Copy)]
pub enum Pattern {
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
            "exchange" | "status" if !is_aimed => PerMille(dice.pick(&[0, 0, 20, 100])),
            _ if !is_aimed => dice.pick(&[PerMille(0), PerMille(50), PerMille(200), Sweep]),
            "exchange" if dice.one_in(2) => BurstAfter(dice.pick(&[2, 5, 20, 60]) + dice.below(3)),
            _ => dice.pick(&[PerMille(200), PerMille(400), Sweep]),
        }
    }
}

/// The requests of one route from one kvfront to one node.
#[derive(Default)]
pub struct Flow {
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

/// A time in which the operations of one kvfront fail on some nodes, all in the same way.
pub struct Blackout {
    pub period: Period,
    pub nodes: Vec<String>,
    pub loss: Loss,
}

pub fn draw_loss(dice: &Dice) -> Loss {
    match dice.below(8) {
        0..4 => Loss::Request,
        4..6 => Loss::Response,
        6 => Loss::Silence,
        _ => Loss::Late(dice.time(&[20, 400, 3_000])),
    }
}

/// The requests that fail at present.
#[derive(Default)]
pub struct Failing {
    pub until: Duration,
    /// With one node, all promises still hold.
    pub only: Option<String>,
    /// Empty for all routes.
    pub aimed_at: Vec<&'static str>,
    pub patterns: BTreeMap<String, Pattern>,
    pub flows: BTreeMap<[String; 3], Flow>,
    /// By kvfront.
    pub blackouts: BTreeMap<String, Blackout>,
}

impl Failing {
    /// How this request fails, if it does.
    pub fn loss(&mut self, dice: &Dice, route: &str, sent: &Sent<'_>) -> Option<Loss> {
        if let Some(blackout) = self.blackouts.get(sent.client)
            && route == "exchange"
            && blackout.period.contains(&sent.at)
            && blackout.nodes.iter().any(|node| node == sent.server)
        {
            return Some(blackout.loss);
        }
        self.fails(dice, route, sent).then(|| draw_loss(dice))
    }

    fn fails(&mut self, dice: &Dice, route: &str, sent: &Sent<'_>) -> bool {
        let is_aimed = self.aimed_at.contains(&route);
        let is_spared = self.only.as_ref().is_some_and(|only| only != sent.server);
        // A job may read from other nodes than it writes to.
        let reads_elsewhere = route == "page" && self.aimed_at.contains(&"exchange");
        let is_hit = (is_aimed || self.aimed_at.is_empty()) && (!is_spared || reads_elsewhere);
        is_hit && sent.at < self.until && {
            let pattern = self.patterns.entry(route.to_owned()).or_insert_with(|| Pattern::draw(dice, route, is_aimed));
            let flow = self.flows.entry([route, sent.client, sent.server].map(str::to_owned));
            flow.or_default().fails(*pattern, dice, sent.at)
        }
    }
}
