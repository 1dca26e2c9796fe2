//! What a change would do, in words.

use kv_api::{NodePreview, NodesByZone, RingPreview, RingStatus};

use super::tolerance::{Tolerance, is_absent};

/// A node's share is worth a warning above this multiple of the mean.
const UNEVEN_ABOVE: f64 = 1.5;
/// No ring has fewer zones, so one among so many is no typo of another.
const FEWEST_ZONES: usize = 3;

/// Such as `east (a, d), west (b, e)`.
pub(crate) fn describe_zones(zones: &NodesByZone) -> String {
    let zones = zones.iter().map(|(zone, nodes)| format!("{zone} ({})", nodes.join(", ")));
    zones.collect::<Vec<_>>().join(", ")
}

/// What moves, the fullest node, what the next ring tolerates, and warnings.
pub(super) fn text(before: &RingStatus, preview: &RingPreview) -> String {
    [summary(preview), warnings(before, preview)].concat().join("\n")
}

/// The lines of [`text`] before its warnings.
pub(super) fn summary(preview: &RingPreview) -> Vec<String> {
    let RingPreview { rf, zones, nodes, .. } = preview;
    let mut lines = vec![match describe_zones(zones) {
        zones if zones.is_empty() => format!("The next ring has {} node(s) without zones, and RF {rf}.", nodes.len()),
        zones => format!("The next ring has the availability zones {zones}, and RF {rf}."),
    }];
    lines.push(format!("{:.0} % of its copies move to another node.", 100.0 * preview.moved_share));
    lines.extend(fullest(nodes).map(|(node, times)| {
        let (name, percent) = (&node.name, 100.0 * node.share);
        format!("The fullest node is {name}, with {percent:.0} % of the copies: {times:.2} times the mean.")
    }));
    let names = nodes.iter().map(|node| node.name.as_str()).collect();
    lines.push(format!("With all nodes up, it tolerates {}.", Tolerance::new(names, zones, *rf).describe()));
    lines
}

/// The node with the largest share, and that share as a multiple of the mean.
#[expect(clippy::cast_precision_loss, reason = "a ring has few nodes")]
fn fullest(nodes: &[NodePreview]) -> Option<(&NodePreview, f64)> {
    let node = nodes.iter().max_by(|a, b| a.share.total_cmp(&b.share))?;
    Some((node, node.share * nodes.len() as f64))
}

/// What the operator should check before the change.
pub(super) fn warnings(before: &RingStatus, preview: &RingPreview) -> Vec<String> {
    let RingPreview { zones, nodes, .. } = preview;
    let mut lines = Vec::new();
    if let Some((node, _)) = fullest(nodes).filter(|(_, times)| *times > UNEVEN_ABOVE) {
        lines.push(format!(
            "Warning: {} needs far more disk and memory than the others. Zones of equal size share the keys evenly.",
            node.name
        ));
    }
    // In a ring that is no longer than a list, every node is in every list, with or without zones.
    if nodes.iter().any(|node| node.list_share < 1.0) {
        let in_every_list = nodes.iter().filter(|node| node.list_share >= 1.0);
        lines.extend(in_every_list.map(|node| {
            let name = &node.name;
            format!("Warning: {name} may have to hold every key while another zone is down, so it needs room for all of them.")
        }));
    }
    let absent = nodes.iter().filter(|node| is_absent(before, &node.name));
    lines.extend(absent.map(|node| format!("Warning: {} stays in the ring, but is down or does not vote.", node.name)));
    lines.extend(possible_typos(before, zones));
    lines
}

/// A misspelt zone is a valid one, and its nodes would get copies of the same keys as those beside them. The names cannot show that, because
/// real zones differ in one letter too. So this names the zones that are new and either small or added to others.
fn possible_typos(before: &RingStatus, zones: &NodesByZone) -> Option<String> {
    let (present, largest) = (&before.zones, zones.values().map(Vec::len).max()?);
    let is_suspect = |(zone, nodes): &(&String, &Vec<String>)| {
        !present.contains_key(*zone) && (!present.is_empty() || nodes.len() < largest)
    };
    let suspects = Vec::from_iter(zones.iter().filter(is_suspect).map(|(zone, _)| zone.as_str()));
    (!suspects.is_empty() && zones.len() > present.len().max(FEWEST_ZONES)).then(|| {
        format!(
            "Warning: check the spelling of the new zone(s) {}. The ring would have {} zones, and nodes that fail together must \
             have the same one.",
            suspects.join(", "),
            zones.len()
        )
    })
}
