//! Scans. A page counts as a read of every key in its range, also of those that it does not list.

use std::collections::BTreeMap;
use std::rc::Rc;

use linearizability::Op;

use super::availability;
use super::history::entry;
use super::plan::Dice;
use super::responses::Kind;
use super::world::World;
use crate::cluster::Server;

pub const MAX_LIMIT: usize = 1_000;
const MAX_PAGES: usize = 50;

pub async fn scan(world: &World, dice: &Dice, prefix: &str) {
    // There are few variants, so that ranges repeat and their pages are cached.
    let small = (world.history.keys(prefix).len() / 12 + 2).next_power_of_two();
    // With a limit of 1, a call runs out of rounds among deleted keys.
    Scan::draw(world, dice, prefix, &[1, small, small, MAX_LIMIT, MAX_LIMIT]).run(world).await;
}

pub struct Scan<'a> {
    front: Rc<Server>,
    query: String,
    prefix: &'a str,
    is_reverse: bool,
    limit: usize,
}

impl<'a> Scan<'a> {
    pub fn draw(world: &World, dice: &Dice, prefix: &'a str, limits: &[usize]) -> Self {
        let (is_reverse, limit) = (dice.one_in(2), dice.pick(limits));
        let query = match is_reverse {
            false if limit == MAX_LIMIT && dice.one_in(3) => format!("/export?prefix={prefix}"),
            _ => format!("/kv?prefix={prefix}&reverse={is_reverse}&limit={limit}"),
        };
        Self { front: world.any_front(dice), query, prefix, is_reverse, limit }
    }

    /// Reads the first pages, up to the first failure.
    pub async fn run(&self, world: &World) {
        let (front, prefix, is_reverse, limit) = (&self.front, self.prefix, self.is_reverse, self.limit);
        let is_before = |a: &str, b: &str| if is_reverse { a > b } else { a < b };
        let mut after = None::<String>;
        for _ in 0..MAX_PAGES {
            let start = after.as_ref().map(|key| format!("&after={key}")).unwrap_or_default();
            let path = format!("{}{start}", self.query);
            let page = front.get(&path).await;
            availability::add(world, front, prefix, &format!("GET {path}"), Kind::Range, &page);
            let Some(items) = page.body["items"].as_array() else {
                return;
            };
            let next = page.body["next"].as_str();
            let is_in_range = |key: &str| {
                key.starts_with(prefix)
                    && after.as_ref().is_none_or(|after| is_before(after, key))
                    && next.is_none_or(|next| !is_before(next, key))
            };
            let keys: Vec<&str> = items.iter().map(|item| item["key"].as_str().unwrap()).collect();
            assert!(
                keys.len() <= limit
                    && keys.is_sorted_by(|a, b| is_before(a, b))
                    && keys.iter().copied().chain(next).all(is_in_range),
                "{path} breaks its limit, order or range: {keys:?}, next {next:?}"
            );
            let known = world.history.keys(prefix);
            let mut read: BTreeMap<&str, _> =
                known.iter().filter(|key| is_in_range(key)).map(|key| (key.as_str(), None)).collect();
            read.extend(keys.iter().zip(items).map(|(key, item)| (*key, world.id_of(key, &item["value"]))));
            for (key, value) in read {
                world.history.add(key, entry(page.sent, page.received, Op::Read(value)));
            }
            let Some(next) = next else { return };
            after = Some(next.to_owned());
        }
    }
}
