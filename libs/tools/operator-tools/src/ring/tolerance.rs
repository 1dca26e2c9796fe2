//! Which nodes may fail, and what to tell the operator when that is less than expected.

use kv_api::{NodeRole, NodeStanding, NodesByZone, RingNode, RingStatus, Zones, list_len_of, zone_in};

/// What a ring survives.
pub(crate) struct Tolerance<'a> {
    names: Vec<&'a str>,
    zones: Zones,
    has_zones: bool,
}

impl<'a> Tolerance<'a> {
    pub(super) fn new(names: Vec<&'a str>, zones: &NodesByZone, rf: usize) -> Self {
        let list_len = list_len_of(rf, names.len());
        Self {
            has_zones: !zones.is_empty(),
            zones: Zones::new(names.iter().map(|name| zone_in(zones, name)), list_len),
            names,
        }
    }

    /// That of the settled ring.
    pub(crate) fn of(status: &'a RingStatus) -> Self {
        let names = members(status).map(|node| node.name.as_str());
        Self::new(names.collect(), &status.zones, status.rf)
    }

    pub(crate) fn tolerates(&self, is_missing: impl Fn(&str) -> bool) -> bool {
        self.zones.tolerates(|node| is_missing(self.names[node]))
    }

    /// How many whole zones may be down, whichever they are.
    fn whole_zones(&self) -> usize {
        if self.has_zones { self.zones.largest_outage().len() } else { 0 }
    }

    /// Such as `1 failed availability zone(s)`.
    pub(crate) fn describe(&self) -> String {
        match (self.whole_zones(), self.zones.may_be_missing()) {
            (0, nodes) => format!("{nodes} failed node(s)"),
            (zones, nodes) if nodes > zones => format!("{zones} failed availability zone(s) or {nodes} failed node(s)"),
            (zones, _) => format!("{zones} failed availability zone(s)"),
        }
    }
}

fn members(status: &RingStatus) -> impl Iterator<Item = &RingNode> {
    status.nodes.iter().filter(|node| node.role != NodeRole::Joining)
}

/// The node's standing, if it responds and does not vote.
pub(super) fn standing_unless_voting(node: &RingNode) -> Option<NodeStanding> {
    node.standing.filter(|standing| node.up && *standing != NodeStanding::Voting)
}

/// Whether this is a node of the settled ring that does not count.
pub(crate) fn is_absent(status: &RingStatus, name: &str) -> bool {
    members(status).any(|node| node.name == name && (!node.up || standing_unless_voting(node).is_some()))
}

/// Those nodes, such as `a is down`. A zone whose nodes are all down is named once.
fn absent(status: &RingStatus) -> Vec<String> {
    let down = down_zones(status);
    let zones = down.iter().map(|(zone, nodes)| format!("the availability zone {zone} ({}) is down", nodes.join(", ")));
    let describe = |node: &RingNode| match standing_unless_voting(node) {
        Some(standing) => Some(format!("{} does not vote yet ({})", node.name, standing.as_str())),
        None => (!node.up && zone_in(&down, &node.name).is_none()).then(|| format!("{} is down", node.name)),
    };
    zones.chain(members(status).filter_map(describe)).collect()
}

/// The zones of the settled ring whose nodes are all down.
pub(crate) fn down_zones(status: &RingStatus) -> NodesByZone {
    let mut zones = status.zones.clone();
    zones.retain(|_, names| members(status).all(|node| !node.up || !names.contains(&node.name)));
    zones
}

/// The warning before a change to a ring that tolerates less.
pub(super) fn lowered(before: &RingStatus, then: &Tolerance<'_>) -> Option<String> {
    let now = Tolerance::of(before);
    // Zones of one node each protect no more than a ring without zones.
    let gains_by_zones = now.zones.most_missing() > now.zones.may_be_missing();
    let is_lower = then.zones.may_be_missing() < now.zones.may_be_missing()
        || gains_by_zones && then.whole_zones() < now.whole_zones();
    is_lower.then(|| {
        format!("Warning: the ring tolerates {} now, and {} after this change.", now.describe(), then.describe())
    })
}

/// The warning about a settled ring whose nodes do not all vote.
pub(super) fn used_up(status: &RingStatus) -> Option<String> {
    let (absent, ring) = (absent(status), Tolerance::of(status));
    let is_absent = |name: &str| is_absent(status, name);
    let weight = ring.zones.weight(|node| is_absent(ring.names[node]));
    let may_fail = |next: &&str| !is_absent(next) && ring.tolerates(|name| is_absent(name) || name == *next);
    let effect = match ring.zones.may_be_missing().saturating_sub(weight) {
        _ if !ring.tolerates(is_absent) => "some keys may be unavailable".to_owned(),
        _ if !ring.names.iter().any(may_fail) => "no further node may fail or be stopped".to_owned(),
        0 => "no node of another availability zone may fail or be stopped".to_owned(),
        left => format!("only {left} further node(s) may fail or be stopped"),
    };
    (!absent.is_empty()).then(|| format!("Warning: {}. Until all nodes vote, {effect}.", absent.join(", ")))
}

/// What to do if too many nodes are absent for a change to begin.
pub(super) fn exceeded(status: &RingStatus) -> Option<String> {
    let lost_disk = if status.rf == 1 {
        "With RF 1, the keys of a lost disk are gone: restore a backup, or start that node empty"
    } else {
        "If their disks are lost too, see docs/operations/operations.md, or restore a backup"
    };
    let ring = Tolerance::of(status);
    (!ring.tolerates(|name| is_absent(status, name))).then(|| {
        let down = down_zones(status);
        let may_stay_down = down.len() == 1 && ring.tolerates(|name| zone_in(&down, name).is_some());
        let which = if may_stay_down {
            "The zone may stay down: start the other nodes"
        } else {
            "Start the nodes that are down"
        };
        format!("{}. {which}, and retry when they vote. {lost_disk}", absent(status).join(", "))
    })
}
