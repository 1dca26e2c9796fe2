//! Availability zones: groups of nodes that may fail together.
//!
//! A preference list takes one node from each zone before it takes a second from any. So what a fault costs is not the number of its
//! nodes, but their *weight*: the most of them that one list can have. Every rule that asks whether too many nodes are missing asks
//! [`Zones`]. A node without a zone is a zone of its own, so in a ring without zones the weight is the number.
//!
//! A node's zone is part of its [seat](Member::seat), as in `east/a`. Only the part after the zone is hashed.

use super::document::{Document, Layout, Member, may_be_missing_from};

/// Splits `ZONE/REST`. The slashes of a URL, or of `NAME=URL`, follow a colon, so those have no zone.
#[must_use]
pub fn split_zone(text: &str) -> (Option<&str>, &str) {
    match text.split_once('/') {
        Some((zone, rest)) if !zone.contains([':', '=']) => (Some(zone), rest),
        _ => (None, text),
    }
}

impl Member {
    /// Its zone, if its ring has zones.
    #[must_use]
    pub fn zone(&self) -> Option<&str> {
        split_zone(&self.seat).0
    }

    /// The text from which its ring positions are hashed. Its zone is left out, so that renaming a zone moves no key.
    #[must_use]
    pub fn hashed_seat(&self) -> &str {
        split_zone(&self.seat).1
    }
}

impl Layout {
    /// Whether its nodes have zones. Either all have one, or none has.
    #[must_use]
    pub fn has_zones(&self) -> bool {
        self.nodes.iter().any(|node| node.zone().is_some())
    }
}

/// Which sets of nodes a ring can do without. Nodes are numbered in the order in which the constructor got them.
#[derive(Debug, Clone)]
pub struct Zones {
    /// The nodes of each zone.
    zones: Vec<Vec<usize>>,
    /// By node, its index in `zones`.
    zone_of: Vec<usize>,
    /// By node, whether it is in the ring.
    is_member: Vec<bool>,
    /// The most nodes that a list takes from one zone.
    laps: usize,
    may_be_missing: usize,
}

impl Zones {
    /// A ring whose nodes have these zones, and whose lists have `list_len` nodes.
    #[must_use]
    pub fn new<'a>(zones: impl IntoIterator<Item = Option<&'a str>>, list_len: usize) -> Self {
        Self::group(&Vec::from_iter(zones.into_iter().map(|zone| (zone, true))), list_len)
    }

    /// The nodes of these names in one ring. Any other node is a zone of its own.
    #[must_use]
    pub fn of_ring<'a>(ring: &Layout, names: impl IntoIterator<Item = &'a str>) -> Self {
        let node = |name| ring.member(name).map_or((None, false), |node| (node.zone(), true));
        Self::group(&Vec::from_iter(names.into_iter().map(node)), ring.list_len())
    }

    /// The nodes of these names in the settled ring. A newcomer is in no list yet, but it already fails with its zone.
    #[must_use]
    pub fn of_document<'a>(document: &Document, names: impl IntoIterator<Item = &'a str>) -> Self {
        let node = |name| match document.ring.member(name) {
            Some(member) => (member.zone(), true),
            None => (zone_of_newcomer(document, name), false),
        };
        Self::group(&Vec::from_iter(names.into_iter().map(node)), document.ring.list_len())
    }

    /// `nodes` has each node's zone, and whether it is in the ring.
    fn group(nodes: &[(Option<&str>, bool)], list_len: usize) -> Self {
        let (mut zones, mut zone_of) = (Vec::<Vec<usize>>::new(), Vec::with_capacity(nodes.len()));
        for (node, (zone, _)) in nodes.iter().enumerate() {
            let known = zone.and_then(|_| zones.iter().position(|other| nodes[other[0]].0 == *zone));
            let index = known.unwrap_or(zones.len());
            zones.resize_with(zones.len().max(index + 1), Vec::new);
            zones[index].push(node);
            zone_of.push(index);
        }
        let mut grouped = Self {
            zones,
            zone_of,
            is_member: nodes.iter().map(|(_, is_member)| *is_member).collect(),
            laps: 1,
            may_be_missing: may_be_missing_from(list_len),
        };
        while grouped.laps < list_len && grouped.list_len_after(grouped.laps) < list_len {
            grouped.laps += 1;
        }
        grouped
    }

    /// The most of these nodes that one list can have.
    #[must_use]
    pub fn weight(&self, includes: impl Fn(usize) -> bool) -> usize {
        self.count_up_to(self.laps, includes)
    }

    /// Whether every list has a quorum without these nodes. That includes the list of the ring's own keys, which has all nodes: with many
    /// copies, two large zones may be a minority of every other list, and yet a majority of that one.
    #[must_use]
    pub fn tolerates(&self, is_missing: impl Fn(usize) -> bool) -> bool {
        let members = (0..self.is_member.len()).filter(|&node| self.is_member[node]);
        self.weight(&is_missing) <= self.may_be_missing
            && members.clone().filter(|&node| is_missing(node)).count() <= may_be_missing_from(members.count())
    }

    /// How many nodes may be missing, whatever their zones.
    #[must_use]
    pub const fn may_be_missing(&self) -> usize {
        self.may_be_missing
    }

    /// The nodes of the largest zones that may all be missing at once, zone by zone.
    #[must_use]
    pub fn largest_outage(&self) -> Vec<&[usize]> {
        let mut outage: Vec<&[usize]> = Vec::new();
        while let Some(largest) = (self.zones.iter().map(Vec::as_slice))
            .filter(|zone| !outage.contains(zone) && self.is_member[zone[0]])
            .max_by_key(|zone| zone.len())
            && self.tolerates(|node| largest.contains(&node) || outage.iter().any(|zone| zone.contains(&node)))
        {
            outage.push(largest);
        }
        outage
    }

    /// How many nodes may be missing if they are those of the largest zones. Without zones, it is [`Self::may_be_missing`].
    #[must_use]
    pub fn most_missing(&self) -> usize {
        self.largest_outage().concat().len().max(self.may_be_missing)
    }

    /// Whether these nodes fail together.
    #[must_use]
    pub fn are_in_one_zone(&self, node: usize, other: usize) -> bool {
        self.zone_of[node] == self.zone_of[other]
    }

    /// Whether a refill of `node` reads from `other`: any other node of the ring, except those that share no list with it. Leaving those
    /// out is safe for the ring's own keys too, because every majority has a node in another zone.
    ///
    /// Rule: a refill leaves out the nodes in the refilled node's own zone, if they share no list with it. Otherwise the nodes of a lost
    /// zone would wait for each other, and commit every key again instead of copying it.
    #[must_use]
    pub fn is_refill_source(&self, node: usize, other: usize) -> bool {
        let shares_no_list = self.is_member[node] && self.laps == 1 && self.are_in_one_zone(node, other);
        self.is_member[other] && other != node && !shares_no_list
    }

    /// The length of a list that has as many nodes as it may take in so many laps around the ring. Each lap adds one node of each zone.
    #[must_use]
    pub fn list_len_after(&self, laps: usize) -> usize {
        self.count_up_to(laps, |node| self.is_member[node])
    }

    fn count_up_to(&self, per_zone: usize, includes: impl Fn(usize) -> bool) -> usize {
        let count = |zone: &Vec<usize>| zone.iter().filter(|&&node| includes(node)).take(per_zone).count();
        self.zones.iter().map(count).sum()
    }
}

/// The same change may rename the zone, so this is its name in the settled ring, if it has a node there.
fn zone_of_newcomer<'a>(document: &'a Document, name: &str) -> Option<&'a str> {
    let next = document.next_ring()?;
    let zone = next.member(name)?.zone()?;
    let mut neighbours = next.nodes.iter().filter(|node| node.zone() == Some(zone));
    let member = neighbours.find_map(|node| document.ring.member(&node.name));
    member.map_or(Some(zone), Member::zone)
}
