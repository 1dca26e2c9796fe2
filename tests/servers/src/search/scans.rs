//! Scans. A page counts as a read of every key in its range, also of those that it does not list.

use std::collections::BTreeMap;

use linearizability::Op;

use super::availability::Kind;
use super::history::entry;
use super::plan::Dice;
use super::world::World;

pub async fn scan(world: &World, dice: &Dice, prefix: &str) {
    // There are few variants, so that ranges repeat and their pages are cached.
    let small = (world.history.keys(prefix).len() / 12 + 2).next_power_of_two();
    let (is_reverse, limit) = (dice.one_in(3), dice.pick(&[small, 1_000]));
    let query = match is_reverse {
        false if limit > small && dice.one_in(3) => format!("/export?prefix={prefix}"),
        _ => format!("/kv?prefix={prefix}&reverse={is_reverse}&limit={limit}"),
    };
    let is_before = |a: &str, b: &str| if is_reverse { a > b } else { a < b };
    let (front, mut after) = (world.any_front(dice), None::<String>);
    loop {
        let start = after.as_ref().map(|key| format!("&after={key}")).unwrap_or_default();
        let path = format!("{query}{start}");
        let page = front.get(&path).await;
        world.availability.add(&front, &path, "a scan", Kind::Other, &page);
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
        let mut read: BTreeMap<&str, _> = known
            .iter()
            .filter(|key| is_in_range(key))
            .map(|key| (key.as_str(), None))
            .collect();
        read.extend(
            keys.iter()
                .zip(items)
                .map(|(key, item)| (*key, world.id_of(key, &item["value"]))),
        );
        for (key, value) in read {
            world.history.add(key, entry(page.sent, page.received, Op::Read(value)));
        }
        let Some(next) = next else { return };
        after = Some(next.to_owned());
    }
}
