//! From the words of a command and the present ring to the request for the next ring.

use std::collections::BTreeMap;

use http_client::Url;
use kv_api::{
    NodeDescription, NodeEntry, NodeRole, NodeStanding, NodesByZone, RingBody, RingNode, RingPhase, RingStatus,
    split_zone, zone_in,
};

use super::failure::Failure;
use super::progress;
use super::tolerance::Tolerance;

/// A kvstore that is to join. kvfront checks the details of its name and URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NewNode {
    zone: Option<String>,
    name: Option<String>,
    url: String,
    /// The node whose keys it takes, as the operator wrote it.
    replaces: Option<String>,
}

/// A word that is not in the form of its argument.
#[derive(Debug, thiserror::Error)]
pub(super) enum WordError {
    #[error(
        "NAME=http://HOST:PORT or http://HOST:PORT is expected, with ZONE/ before it in a ring with availability zones"
    )]
    NewNode,
    #[error("ZONE/NODE is expected for each node, as in east/a east/d west/b")]
    ZonedNode,
}

impl NewNode {
    /// Reads `NAME=URL` or a URL, with or without `ZONE/` before it.
    pub(super) fn parse(text: &str) -> Result<Self, WordError> {
        let (zone, text) = split_zone(text.trim());
        let (name, url) = match text.split_once('=') {
            Some((name, url)) if !name.contains(':') => (Some(name.trim().to_owned()), url.trim()),
            _ => (None, text.trim()),
        };
        if address(url).is_none() {
            return Err(WordError::NewNode);
        }
        let (zone, url, replaces) = (zone.filter(|zone| !zone.is_empty()).map(str::to_owned), url.to_owned(), None);
        Ok(Self { zone, name, url, replaces })
    }

    /// Its entry in `PUT /ring`.
    fn entry(&self) -> NodeEntry {
        let zoned = |zone| format!("{zone}/{}", self.name.as_deref().unwrap_or_default());
        NodeEntry::Described(NodeDescription {
            name: self.zone.as_ref().map(zoned).or_else(|| self.name.clone()),
            url: Some(self.url.clone()),
            replaces: self.replaces.clone(),
        })
    }

    fn label(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.url)
    }

    fn is(&self, node: &RingNode) -> bool {
        match &self.name {
            Some(name) => *name == node.name,
            None => address(&self.url) == address(&node.url),
        }
    }
}

/// A node of the ring, as the operator wrote it, and the availability zone that it is to get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ZonedNode {
    zone: String,
    node: String,
}

impl ZonedNode {
    /// Reads `ZONE/NODE`.
    pub(super) fn parse(text: &str) -> Result<Self, WordError> {
        match split_zone(text.trim()) {
            (Some(zone), node) if !zone.is_empty() && !node.is_empty() => {
                Ok(Self { zone: zone.to_owned(), node: node.to_owned() })
            }
            _ => Err(WordError::ZonedNode),
        }
    }
}

/// Host and port of a URL. The scheme does not tell nodes apart: with certificates, both schemes mean TLS.
fn address(url: &str) -> Option<(String, u16)> {
    let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    Some((url.host_str()?.to_owned(), url.port_or_known_default()?))
}

/// What the operator wants to be different.
#[derive(Debug, Default)]
pub(super) struct Edit {
    added: Vec<NewNode>,
    removed: Vec<String>,
    rf: Option<usize>,
    zoned: Vec<ZonedNode>,
    drops_zones: bool,
}

impl Edit {
    pub(super) fn add(nodes: &[NewNode], rf: Option<usize>) -> Self {
        Self { added: nodes.to_vec(), rf, ..Self::default() }
    }

    pub(super) fn remove(nodes: &[String], rf: Option<usize>, drops_zones: bool) -> Self {
        Self { removed: nodes.to_vec(), rf, drops_zones, ..Self::default() }
    }

    pub(super) fn zones(nodes: &[ZonedNode], drops_zones: bool) -> Self {
        Self { zoned: nodes.to_vec(), drops_zones, ..Self::default() }
    }

    /// Whether only a kvfront that knows availability zones can carry it out.
    pub(super) fn names_zones(&self) -> bool {
        self.drops_zones || !self.zoned.is_empty() || self.added.iter().any(|node| node.zone.is_some())
    }

    /// Whether it only sets the zones that the ring has. That is no error, so that a script can repeat it.
    pub(super) fn is_in_place(&self, ring: &RingStatus, wanted: &Wanted) -> bool {
        self.names_zones() && self.added.is_empty() && self.removed.is_empty() && wanted.has_zones_of(ring)
    }

    pub(super) fn rf(copies: usize) -> Self {
        Self::add(&[], Some(copies))
    }

    /// `words`: an old node, a new node, and so on.
    pub(super) fn replace(words: &[String]) -> Result<Self, Failure> {
        let (pairs, rest) = words.as_chunks::<2>();
        if let [old] = rest {
            return Err(Failure::Usage(format!("{old:?} has no NEW node after it; pairs of OLD NEW are expected")));
        }
        let mut edit = Self::default();
        for [old, new] in pairs {
            let mut node = NewNode::parse(new).map_err(|why| Failure::Usage(format!("NEW: got {new:?}; {why}")))?;
            node.replaces = Some(old.clone());
            edit.added.push(node);
            edit.removed.push(old.clone());
        }
        Ok(edit)
    }

    /// Whether `ring` shows the change that this edit would have begun.
    pub(super) fn is_under_way(&self, ring: &RingStatus) -> bool {
        let mut settled = ring.clone();
        (settled.number, settled.phase) = (0, RingPhase::Settled);
        settled.nodes.retain(|node| node.role != NodeRole::Joining);
        let is_joining = |new: &NewNode| {
            let mut nodes = ring.nodes.iter();
            nodes.any(|node| new.is(node) && address(&new.url) == address(&node.url) && new.replaces == node.replaces)
        };
        let is_same = |wanted: Wanted| wanted.is_goal_of(ring) && wanted.added.iter().all(is_joining);
        ring.phase != RingPhase::Settled && self.applied_to(&settled).is_ok_and(is_same)
    }

    /// The ring that this edit makes of `ring`.
    pub(super) fn applied_to(&self, ring: &RingStatus) -> Result<Wanted, Failure> {
        if ring.phase != RingPhase::Settled {
            return Err(Failure::Rejected(format!(
                "another change is under way ({}); `dronedispatch ring status --watch` follows it, and `dronedispatch ring abandon` ends it",
                progress::plan(ring)
            )));
        }
        let mut kept: Vec<String> = ring.nodes.iter().map(|node| node.name.clone()).collect();
        for word in &self.removed {
            let name = &find(ring, word)?.name;
            let place = kept.iter().position(|kept| kept == name);
            kept.remove(place.ok_or_else(|| named_twice(name))?);
        }
        let mut zones = BTreeMap::new();
        for ZonedNode { zone, node } in &self.zoned {
            let found = find(ring, node).map_err(|unknown| match find(ring, zone) {
                Ok(_) => swapped(zone, node),
                Err(_) => unknown,
            });
            let name = &found?.name;
            if zones.insert(name.clone(), zone.clone()).is_some() {
                return Err(named_twice(name));
            }
        }
        let zone_of = |name: &str| ring.zone_of(name).filter(|_| !self.drops_zones).map(str::to_owned);
        let kept: Vec<KeptNode> = (kept.into_iter())
            .map(|name| KeptNode { zone: zones.remove(&name).or_else(|| zone_of(&name)), name })
            .collect();
        let mut added = self.added.clone();
        for new in &mut added {
            check_is_new(ring, new)?;
            if let Some(old) = &mut new.replaces {
                *old = find(ring, old)?.name.clone();
                new.zone = new.zone.take().or_else(|| zone_of(old));
            }
        }
        if kept.is_empty() && added.is_empty() {
            return Err(Failure::Rejected("no node would be left; at least one is expected".to_owned()));
        }
        Ok(Wanted {
            kept,
            added,
            drops_zones: self.drops_zones,
            rf: self.rf.unwrap_or(ring.rf),
            if_number: ring.number,
        })
    }
}

fn swapped(zone: &str, node: &str) -> Failure {
    Failure::Usage(format!("got {zone}/{node}; the zone is expected first, as in {node}/{zone}"))
}

fn named_twice(name: &str) -> Failure {
    Failure::Usage(format!("{name} is named twice; each node once is expected"))
}

/// The node with this name, with this URL, or with this entry of `BACKENDS`. Its zone may stand before it.
fn find<'a>(ring: &'a RingStatus, word: &str) -> Result<&'a RingNode, Failure> {
    let ((zone, name), entry) = (split_zone(word.trim()), NewNode::parse(word).ok());
    let is_meant = |node: &&RingNode| {
        let fits = |entry: &NewNode| entry.is(node) && address(&entry.url) == address(&node.url);
        (node.name == name || entry.as_ref().is_some_and(fits)) && (zone.is_none() || zone == ring.zone_of(&node.name))
    };
    ring.nodes.iter().find(is_meant).ok_or_else(|| {
        if is_unconfirmed(ring) {
            return unconfirmed(ring, &format!("{word:?} is not"));
        }
        if let Some(nodes) = ring.zones.get(word.trim()) {
            let nodes = nodes.join(", ");
            return Failure::Rejected(format!(
                "{word:?} is an availability zone; the names of nodes are expected, such as its {nodes}"
            ));
        }
        let names: Vec<_> = ring.nodes.iter().map(|node| node.name.as_str()).collect();
        Failure::Rejected(format!("{word:?} is not in the ring; one of {} is expected", names.join(", ")))
    })
}

/// kvfront would take a present name for that node at another address, and not for a new node.
fn check_is_new(ring: &RingStatus, new: &NewNode) -> Result<(), Failure> {
    let is_zone = |name: &str| ring.zones.contains_key(name);
    if let (Some(zone), Some(name)) = (&new.zone, &new.name)
        && is_zone(name)
        && !is_zone(zone)
    {
        return Err(swapped(zone, name));
    }
    let is_same = |node: &&RingNode| new.is(node) || address(&new.url) == address(&node.url);
    match ring.nodes.iter().find(is_same) {
        Some(node) if is_unconfirmed(ring) => Err(unconfirmed(ring, &format!("{} is", node.name))),
        Some(RingNode { name, url, .. }) if address(&new.url) != address(url) => Err(Failure::Rejected(format!(
            "{name} at {url} is already in the ring; give the new node a new name, also if it replaces {name}"
        ))),
        Some(RingNode { name, url, .. }) => Err(Failure::Rejected(format!(
            "{name} at {url} is already in the ring; a new name and a new URL are expected. A node that returns with an empty \
             disk is refilled without a change of the ring"
        ))),
        None => Ok(()),
    }
}

/// Before the first change, a kvfront shows its own settings as the ring. Only a node that votes confirms them.
fn is_unconfirmed(ring: &RingStatus) -> bool {
    let votes = |node: &RingNode| node.up && node.standing == Some(NodeStanding::Voting);
    ring.number == 1 && !ring.nodes.iter().any(votes)
}

fn unconfirmed(ring: &RingStatus, subject: &str) -> Failure {
    let error = |node: &RingNode| Some(format!("\n{}: {}", node.name, node.error.as_ref()?));
    Failure::Rejected(format!(
        "{subject} in this kvfront's BACKENDS, but no node confirms that ring. Editing BACKENDS does not change the ring: restart the \
         kvfronts with the former BACKENDS, repeat this command, and update BACKENDS afterwards. If BACKENDS is unchanged, start the nodes{}",
        ring.nodes.iter().find_map(error).unwrap_or_default()
    ))
}

/// A node that stays, with its zone in the next ring.
#[derive(Debug)]
struct KeptNode {
    name: String,
    zone: Option<String>,
}

/// The next ring, and the document that it was derived from.
#[derive(Debug)]
pub(super) struct Wanted {
    kept: Vec<KeptNode>,
    added: Vec<NewNode>,
    drops_zones: bool,
    pub(super) rf: usize,
    pub(super) if_number: u64,
}

impl Wanted {
    const fn node_count(&self) -> usize {
        self.kept.len() + self.added.len()
    }

    /// `None` for more copies than nodes, which kvfront rejects.
    pub(super) fn tolerance(&self) -> Option<Tolerance<'_>> {
        let kept = self.kept.iter().map(|node| (node.name.as_str(), &node.zone));
        let nodes = kept.chain(self.added.iter().map(|node| (node.label(), &node.zone)));
        let (mut names, mut zones) = (Vec::new(), NodesByZone::new());
        for (name, zone) in nodes {
            names.push(name);
            if let Some(zone) = zone {
                zones.entry(zone.clone()).or_default().push(name.to_owned());
            }
        }
        (self.rf <= names.len()).then(|| Tolerance::new(names, &zones, self.rf))
    }

    pub(super) fn body(&self) -> RingBody {
        let kept = self.kept.iter().map(|KeptNode { name, zone }| match zone {
            Some(zone) => format!("{zone}/{name}"),
            None if self.drops_zones => format!("/{name}"),
            None => name.clone(),
        });
        let added = self.added.iter().map(NewNode::entry);
        RingBody {
            nodes: Some(kept.map(NodeEntry::Text).chain(added).collect()),
            rf: Some(self.rf),
            if_number: Some(self.if_number),
        }
    }

    /// Whether each node that stays has its zone in the ring that `status` leads to.
    fn has_zones_of(&self, status: &RingStatus) -> bool {
        (self.kept.iter()).all(|node| node.zone.as_deref() == zone_in(status.goal_zones(), &node.name))
    }

    /// Whether a later status shows this ring, or a change that leads to it.
    pub(super) fn is_goal_of(&self, status: &RingStatus) -> bool {
        let goal: Vec<_> = status.nodes.iter().filter(|node| node.role != NodeRole::Leaving).collect();
        let is_wanted = |node: &&RingNode| {
            let is_it = |new: &NewNode| new.is(node) && new.zone.as_deref() == zone_in(status.goal_zones(), &node.name);
            self.kept.iter().any(|kept| kept.name == node.name) || self.added.iter().any(is_it)
        };
        status.number > self.if_number
            && status.next_rf.unwrap_or(status.rf) == self.rf
            && goal.len() == self.node_count()
            && goal.iter().all(is_wanted)
            && self.has_zones_of(status)
    }
}
