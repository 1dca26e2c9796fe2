//! From the words of a command and the present ring to the request for the next ring.

use http_client::Url;
use kv_api::{NodeDescription, NodeEntry, NodeRole, NodeStanding, RingBody, RingNode, RingPhase, RingStatus};

use super::failure::Failure;
use super::progress;

/// A kvstore that is to join. kvfront checks the details of its name and URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NewNode {
    name: Option<String>,
    url: String,
    /// The node whose keys it takes, as the operator wrote it.
    replaces: Option<String>,
}

impl NewNode {
    /// Reads `NAME=URL` or a URL.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (name, url) = match text.split_once('=') {
            Some((name, url)) if !name.contains(':') => (Some(name.trim().to_owned()), url.trim()),
            _ => (None, text.trim()),
        };
        if address(url).is_none() {
            return Err("NAME=http://HOST:PORT or http://HOST:PORT is expected".to_owned());
        }
        let (url, replaces) = (url.to_owned(), None);
        Ok(Self { name, url, replaces })
    }

    fn is(&self, node: &RingNode) -> bool {
        match &self.name {
            Some(name) => *name == node.name,
            None => address(&self.url) == address(&node.url),
        }
    }
}

/// Host and port of a URL. The scheme does not tell nodes apart: with certificates, both schemes mean TLS.
fn address(url: &str) -> Option<(String, u16)> {
    let url = Url::parse(url)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"))?;
    Some((url.host_str()?.to_owned(), url.port_or_known_default()?))
}

/// What the operator wants to be different.
#[derive(Debug, Default)]
pub(super) struct Edit {
    added: Vec<NewNode>,
    removed: Vec<String>,
    rf: Option<usize>,
}

impl Edit {
    pub(super) fn add(nodes: &[NewNode], rf: Option<usize>) -> Self {
        let (added, removed) = (nodes.to_vec(), Vec::new());
        Self { added, removed, rf }
    }

    pub(super) fn remove(nodes: &[String], rf: Option<usize>) -> Self {
        let (added, removed) = (Vec::new(), nodes.to_vec());
        Self { added, removed, rf }
    }

    pub(super) fn rf(copies: usize) -> Self {
        Self::add(&[], Some(copies))
    }

    /// `words`: an old node, a new node, and so on.
    pub(super) fn replace(words: &[String]) -> Result<Self, Failure> {
        let (pairs, rest) = words.as_chunks::<2>();
        if let [old] = rest {
            return Err(Failure::Usage(format!(
                "{old:?} has no NEW node after it; pairs of OLD NEW are expected"
            )));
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
        let mut settled = RingStatus {
            number: 0,
            phase: RingPhase::Settled,
            ..ring.clone()
        };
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
            kept.remove(
                place.ok_or_else(|| Failure::Usage(format!("{name} is named twice; each node once is expected")))?,
            );
        }
        let mut added = self.added.clone();
        for new in &mut added {
            check_is_new(ring, new)?;
            if let Some(old) = &mut new.replaces {
                *old = find(ring, old)?.name.clone();
            }
        }
        if kept.is_empty() && added.is_empty() {
            return Err(Failure::Rejected(
                "no node would be left; at least one is expected".to_owned(),
            ));
        }
        Ok(Wanted {
            kept,
            added,
            rf: self.rf.unwrap_or(ring.rf),
            if_number: ring.number,
        })
    }
}

/// The node with this name, with this URL, or with this entry of `BACKENDS`.
fn find<'a>(ring: &'a RingStatus, word: &str) -> Result<&'a RingNode, Failure> {
    let entry = NewNode::parse(word).ok();
    let is_meant = |node: &&RingNode| {
        let fits = |entry: &NewNode| entry.is(node) && address(&entry.url) == address(&node.url);
        node.name == word.trim() || entry.as_ref().is_some_and(fits)
    };
    ring.nodes.iter().find(is_meant).ok_or_else(|| {
        if is_unconfirmed(ring) {
            return unconfirmed(ring, &format!("{word:?} is not"));
        }
        let names: Vec<_> = ring.nodes.iter().map(|node| node.name.as_str()).collect();
        Failure::Rejected(format!(
            "{word:?} is not in the ring; one of {} is expected",
            names.join(", ")
        ))
    })
}

/// kvfront would take a present name for that node at another address, and not for a new node.
fn check_is_new(ring: &RingStatus, new: &NewNode) -> Result<(), Failure> {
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

/// The next ring, and the document that it was derived from.
#[derive(Debug)]
pub(super) struct Wanted {
    kept: Vec<String>,
    added: Vec<NewNode>,
    pub(super) rf: usize,
    pub(super) if_number: u64,
}

impl Wanted {
    pub(super) const fn node_count(&self) -> usize {
        self.kept.len() + self.added.len()
    }

    pub(super) fn body(&self) -> RingBody {
        let added = self.added.iter().cloned().map(|NewNode { name, url, replaces }| {
            let url = Some(url);
            NodeEntry::Described(NodeDescription { name, url, replaces })
        });
        RingBody {
            nodes: Some(self.kept.iter().cloned().map(NodeEntry::Text).chain(added).collect()),
            rf: Some(self.rf),
            if_number: Some(self.if_number),
        }
    }

    /// Whether a later status shows this ring, or a change that leads to it.
    pub(super) fn is_goal_of(&self, status: &RingStatus) -> bool {
        let goal: Vec<_> = status
            .nodes
            .iter()
            .filter(|node| node.role != NodeRole::Leaving)
            .collect();
        let is_wanted = |node: &&RingNode| self.kept.contains(&node.name) || self.added.iter().any(|new| new.is(node));
        status.number > self.if_number
            && status.next_rf.unwrap_or(status.rf) == self.rf
            && goal.len() == self.node_count()
            && goal.iter().all(is_wanted)
    }
}
