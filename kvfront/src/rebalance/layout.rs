//! Validates the body of `PUT /ring` and builds the next ring, without I/O: names, URLs, zones and seats. A node's *seat* is the name
//! from which its ring positions are hashed.

use std::sync::Arc;

use kv_api::{MAX_RING_NODES, NodeDescription, NodeEntry, RingBody};
use register::reconfiguration::{Document, Layout, Member, split_zone};

use super::zone_sizes::{self, ZoneProblem};
use crate::ring::{Backend, NAME_MAX_CHARS, RingError, is_name};

/// Longest text that is read as a name or a URL, in bytes.
const TEXT_MAX_BYTES: usize = 400;

/// An invalid request body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub(crate) struct LayoutError {
    /// The path of the field.
    pub(crate) field: String,
    problem: Problem,
}

/// An error in `nodes`, or in one of its entries.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Problem {
    #[error("it is missing; expected nodes, rf or both")]
    Missing,
    #[error("it has {0} entries; expected 1 to {MAX_RING_NODES}")]
    Count(usize),
    #[error("a name or URL has {0} bytes; expected at most {TEXT_MAX_BYTES}")]
    Length(usize),
    #[error("it has neither a name nor a url; expected either or both")]
    Empty,
    #[error("{0}. A new node needs a URL, as in NAME=http://HOST:PORT")]
    NeedsUrl(UnknownNode),
    #[error("url names {0:?}; expected only http://HOST:PORT")]
    NameInUrl(Arc<str>),
    #[error("{0:?} is not a valid name; expected letters, digits, `_`, `.` and `-`")]
    Name(String),
    #[error("{entry:?}: {problem}; expected http://HOST:PORT or NAME=http://HOST:PORT, without a path")]
    Url { entry: String, problem: String },
    #[error("{0}")]
    Backend(String),
    #[error("{0} is listed twice; expected each node once")]
    Twice(Arc<str>),
    #[error("{name} and {other} both have the URL {url}; expected each node once")]
    SameUrl { name: Arc<str>, other: Arc<str>, url: Arc<str> },
    #[error(
        "{url} is the URL of the ring's node {leaving}; expected that name, or another URL. \
         A node that returns with an empty disk is refilled without a change of the ring"
    )]
    UrlOfLeaving { url: Arc<str>, leaving: Arc<str> },
    #[error("replaces: {0}")]
    ReplacesUnknown(UnknownNode),
    #[error("{name} is in the ring already; expected a new name for the node that replaces {old}")]
    ReplacementNotNew { name: Arc<str>, old: String },
    #[error("{name} replaces {old}, which is listed too; expected {old} to be left out")]
    ReplacedStays { name: Arc<str>, old: String },
    #[error("{0} is replaced twice; expected one node in its place")]
    ReplacedTwice(String),
    #[error(
        "{0:?} is not a valid zone; expected ZONE/NODE, where ZONE has 1 to {NAME_MAX_CHARS} letters, digits, `_`, `.` and `-`"
    )]
    ZoneName(String),
    #[error(transparent)]
    Zones(ZoneProblem),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the ring has no node {name:?}; its nodes are {}", known.join(", "))]
struct UnknownNode {
    name: String,
    known: Vec<Arc<str>>,
}

/// Parses a node as `BACKENDS` would.
type Parse<'a> = &'a dyn Fn(&str) -> Result<Backend, RingError>;

/// One entry of `nodes`, before it has a seat.
#[derive(Debug)]
struct RequestedNode {
    name: Arc<str>,
    url: Arc<str>,
    replaces: Option<String>,
    /// The text before a `/`. Empty for no zone. If it is missing, the node keeps or inherits its zone.
    zone: Option<String>,
}

/// The ring that `body` requests, as a change of the document's settled ring. Its nodes are sorted.
pub(super) fn next_ring(document: &Document, body: &RingBody, parse: Parse<'_>) -> Result<Layout, LayoutError> {
    let ring = &document.ring;
    let mut nodes = match &body.nodes {
        None if body.rf.is_none() => {
            return Err(in_nodes(Problem::Missing));
        }
        None => ring.nodes.clone(),
        Some(entries) if !(1..=MAX_RING_NODES).contains(&entries.len()) => {
            return Err(in_nodes(Problem::Count(entries.len())));
        }
        Some(entries) => {
            let read = |(index, entry)| wanted(document, entry, parse).map_err(|problem| at(index, problem));
            let wanted = entries.iter().enumerate().map(read).collect::<Result<Vec<_>, _>>()?;
            for index in 0..wanted.len() {
                check_distinct(ring, &wanted, index).map_err(|problem| at(index, problem))?;
                check_replacement(ring, &wanted, index).map_err(|problem| at(index, problem))?;
            }
            assign_seats(ring, wanted)
        }
    };
    nodes.sort();
    zone_sizes::check(&nodes).map_err(|problem| in_nodes(Problem::Zones(problem)))?;
    let rf = body.rf.unwrap_or(ring.rf);
    Ok(Layout { nodes, rf })
}

fn in_nodes(problem: Problem) -> LayoutError {
    let field = "nodes".to_owned();
    LayoutError { field, problem }
}

fn at(index: usize, problem: Problem) -> LayoutError {
    let field = format!("nodes[{index}]");
    LayoutError { field, problem }
}

fn wanted(document: &Document, entry: &NodeEntry, parse: Parse<'_>) -> Result<RequestedNode, Problem> {
    let members = document.members();
    let present = |name: &str| members.iter().find(|node| *node.name == *name.trim());
    let named = |name: &str| {
        let node = present(name).ok_or_else(|| Problem::NeedsUrl(no_such_node(&document.ring, name)))?;
        Ok::<_, Problem>((Arc::clone(&node.name), Arc::clone(&node.url)))
    };
    let parsed = |entry: &str| backend(entry, parse).map(|node| (node.name, node.url));
    let (zone, entry) = without_zone(entry)?;
    let ((name, url), replaces) = match &entry {
        NodeEntry::Text(text) => {
            check_length(text)?;
            let is_name = present(text).is_some() || !text.contains([':', '=']);
            (if is_name { named(text) } else { parsed(text) }?, None)
        }
        NodeEntry::Described(NodeDescription { name, url, replaces }) => {
            [name, url, replaces].into_iter().flatten().try_for_each(|text| check_length(text))?;
            let node = match (name, url) {
                (None, None) => return Err(Problem::Empty),
                (Some(name), None) => named(name)?,
                (name, Some(url)) => {
                    let (own_name, url) = parsed(url)?;
                    if own_name != url {
                        return Err(Problem::NameInUrl(own_name));
                    }
                    match name.as_deref().map(|name| (name, present(name))) {
                        None => (own_name, url),
                        // An unnamed member has its first URL as its name. A new node may not be named after another URL.
                        Some((_, Some(node))) => (Arc::clone(&node.name), url),
                        Some((name, None)) if *name == *url => (own_name, url),
                        Some((name, None)) if name.contains([':', '=']) => {
                            return Err(Problem::Name(name.to_owned()));
                        }
                        Some((name, None)) => parsed(&format!("{name}={url}"))?,
                    }
                }
            };
            (node, replaces.as_deref().map(|name| name.trim().to_owned()))
        }
    };
    Ok(RequestedNode { name, url, replaces, zone })
}

/// Takes `ZONE/` off the front of a text, or of a name. A name that has nothing else leaves the node unnamed.
fn without_zone(entry: &NodeEntry) -> Result<(Option<String>, NodeEntry), Problem> {
    let mut entry = entry.clone();
    let (NodeEntry::Text(text) | NodeEntry::Described(NodeDescription { name: Some(text), .. })) = &mut entry else {
        return Ok((None, entry));
    };
    check_length(text)?;
    let (Some(zone), rest) = split_zone(text.trim()) else {
        return Ok((None, entry));
    };
    let (zone, rest) = (zone.to_owned(), rest.to_owned());
    if !zone.is_empty() && !is_name(&zone) {
        return Err(Problem::ZoneName(zone));
    }
    if split_zone(&rest).0.is_some() {
        return Err(Problem::ZoneName(format!("{zone}/{}", rest.split('/').next().unwrap_or_default())));
    }
    *text = rest;
    if let NodeEntry::Described(node) = &mut entry {
        node.name.take_if(|name| name.is_empty());
    }
    Ok((Some(zone), entry))
}

fn check_length(text: &str) -> Result<(), Problem> {
    if text.len() > TEXT_MAX_BYTES {
        return Err(Problem::Length(text.len()));
    }
    Ok(())
}

fn backend(entry: &str, parse: Parse<'_>) -> Result<Backend, Problem> {
    parse(entry).map_err(|error| match error {
        RingError::BadUrl { problem, .. } => {
            Problem::Url { entry: service::secrets::hide_passwords(entry).into_owned(), problem }
        }
        other => Problem::Backend(other.to_string()),
    })
}

fn no_such_node(ring: &Layout, name: &str) -> UnknownNode {
    UnknownNode { name: name.to_owned(), known: ring.nodes.iter().map(|node| Arc::clone(&node.name)).collect() }
}

fn stays(wanted: &[RequestedNode], name: &str) -> bool {
    wanted.iter().any(|node| *node.name == *name)
}

/// A leaving node receives requests until the change ends, so its URL is not free either.
fn check_distinct(ring: &Layout, wanted: &[RequestedNode], index: usize) -> Result<(), Problem> {
    let (node, earlier) = (&wanted[index], &wanted[..index]);
    let (name, url) = (Arc::clone(&node.name), Arc::clone(&node.url));
    if stays(earlier, &name) {
        return Err(Problem::Twice(name));
    }
    if let Some(other) = earlier.iter().find(|other| other.url == url) {
        let other = Arc::clone(&other.name);
        return Err(Problem::SameUrl { name, other, url });
    }
    let mut leaving = ring.nodes.iter().filter(|node| !stays(wanted, &node.name));
    match leaving.find(|node| node.url == url) {
        Some(node) => Err(Problem::UrlOfLeaving { url, leaving: Arc::clone(&node.name) }),
        None => Ok(()),
    }
}

fn check_replacement(ring: &Layout, wanted: &[RequestedNode], index: usize) -> Result<(), Problem> {
    let RequestedNode { name, replaces, .. } = &wanted[index];
    let Some(old) = replaces.clone() else { return Ok(()) };
    let name = Arc::clone(name);
    if ring.member(&old).is_none() {
        Err(Problem::ReplacesUnknown(no_such_node(ring, &old)))
    } else if ring.member(&name).is_some() {
        Err(Problem::ReplacementNotNew { name, old })
    } else if stays(wanted, &old) {
        Err(Problem::ReplacedStays { name, old })
    } else if wanted[..index].iter().any(|other| other.replaces == *replaces) {
        Err(Problem::ReplacedTwice(old))
    } else {
        Ok(())
    }
}

/// A member keeps its seat, and a replacement inherits that of the node it replaces. Any other node's seat is its name, with a suffix if an
/// earlier replacement still holds that seat. The zone goes with the seat, unless the entry has its own.
fn assign_seats(ring: &Layout, wanted: Vec<RequestedNode>) -> Vec<Member> {
    let holder = |node: &RequestedNode| ring.member(node.replaces.as_deref().unwrap_or(&node.name));
    let inherited = |node: &RequestedNode| holder(node).map(|holder| Arc::from(holder.hashed_seat()));
    let taken: Vec<Arc<str>> = wanted.iter().filter_map(inherited).collect();
    // No name ends like `~2`, so free seats of different names differ.
    let free = |name: &Arc<str>| {
        let (mut seat, mut number) = (Arc::clone(name), 1);
        while taken.contains(&seat) {
            number += 1;
            seat = format!("{name}~{number}").into();
        }
        seat
    };
    let member = |node: RequestedNode| {
        let seat = inherited(&node).unwrap_or_else(|| free(&node.name));
        let seat = match node.zone.as_deref().or_else(|| holder(&node)?.zone()) {
            None | Some("") => seat,
            Some(zone) => format!("{zone}/{seat}").into(),
        };
        let RequestedNode { name, url, .. } = node;
        Member { name, url, seat }
    };
    wanted.into_iter().map(member).collect()
}

#[cfg(test)]
mod tests {
    use register::Epoch;
    use serde_json::{Value, json};

    use super::*;

    /// `c` has replaced `old`, and one node has no name.
    fn document() -> Document {
        let nodes = [("a", "http://a:1", "a"), ("c", "http://c:1", "old"), ("http://u:1", "http://u:1", "http://u:1")];
        let nodes = nodes.map(|(name, url, seat)| Member { name: name.into(), url: url.into(), seat: seat.into() });
        let nodes = nodes.to_vec();
        Document::first(Layout { nodes, rf: 2 }, Epoch(1))
    }

    fn next(body: Value) -> Result<Vec<String>, LayoutError> {
        let layout = next_ring(&document(), &serde_json::from_value(body).unwrap(), &Backend::parse);
        let describe = |node: &Member| format!("{} {} {}", node.name, node.url, node.seat);
        Ok(layout?.nodes.iter().map(describe).collect())
    }

    #[test]
    fn each_node_gets_its_seat() {
        for (entry, node) in [
            (json!("d=http://D:1/"), "d http://d:1 d"),
            (json!("http://d:1"), "http://d:1 http://d:1 http://d:1"),
            (json!("old=http://d:1"), "old http://d:1 old~2"),
            (json!("a=http://moved:1"), "a http://moved:1 a"),
            (json!({"name": "d", "url": "http://d:1", "replaces": "a"}), "d http://d:1 a"),
            (json!({"name": "http://u:1", "url": "http://v:1"}), "http://u:1 http://v:1 http://u:1"),
            (json!("http://U:1/"), "http://u:1 http://u:1 http://u:1"),
        ] {
            let nodes = next(json!({"nodes": [entry, "c"]})).unwrap();
            let mut expected = ["c http://c:1 old", node];
            expected.sort_unstable();
            assert_eq!(nodes, expected);
        }
        assert_eq!(next(json!({"rf": 3})).unwrap().len(), 3);
    }

    #[test]
    fn a_node_keeps_or_inherits_its_zone_unless_its_entry_has_one() {
        let change = |document: &Document, nodes: Value| {
            let body = serde_json::from_value(json!({ "nodes": nodes })).unwrap();
            next_ring(document, &body, &Backend::parse).unwrap()
        };
        let seats = |ring: &Layout| Vec::from_iter(ring.nodes.iter().map(|node| &*node.seat)).join(" ");
        let zoned = Document::first(change(&document(), json!(["x/a", "y/c", "z/http://u:1"])), Epoch(1));
        assert_eq!(seats(&zoned.ring), "x/a y/old z/http://u:1");
        let new = |name: &str| json!({"name": name, "url": "http://d:1", "replaces": "a"});
        for (nodes, expected) in [
            (json!(["c", new("d"), "http://u:1"]), "y/old x/a z/http://u:1"),
            (json!(["c", new("w/"), "http://u:1"]), "y/old w/a z/http://u:1"),
            (json!(["a", "c", "w/old=http://d:1"]), "x/a y/old w/old~2"),
            (json!(["/a", {"name": "/c"}]), "a old"),
        ] {
            assert_eq!(seats(&change(&zoned, nodes)), expected);
        }
    }

    #[test]
    fn a_body_that_describes_no_ring_is_rejected_with_its_field() {
        let new =
            |name: &str, replaces: &str| json!({"name": name, "url": format!("http://{name}:9"), "replaces": replaces});
        for (nodes, phrase) in [
            (json!(null), "nodes: it is missing"),
            (json!([]), "nodes: it has 0 entries"),
            (json!(vec!["a"; 65]), "expected 1 to 64"),
            (json!(["a", "b"]), "nodes[1]: the ring has no node \"b\"; its nodes are a, c, http://u:1"),
            (json!(["a", "a=http://x:1"]), "nodes[1]: a is listed twice"),
            (json!(["a", "d=http://A:1"]), "d and a both have the URL http://a:1"),
            (json!(["c", "http://a:1"]), "is the URL of the ring's node a"),
            (json!(["d=https://d:1"]), "needs TLS_CERT"),
            (json!(["d:9000"]), "expected http://HOST:PORT"),
            (json!(["x".repeat(401)]), "at most 400"),
            (json!([{}]), "neither a name nor a url"),
            (json!([{"url": "d=http://d:1"}]), "url names \"d\""),
            (json!([{"name": "d e", "url": "http://d:1"}]), "is not a valid name"),
            (json!([{"name": "http://e:1", "url": "http://d:1"}]), "is not a valid name"),
            (json!([new("d", "b")]), "replaces: the ring has no node \"b\""),
            (json!([new("c", "a")]), "c is in the ring already"),
            (json!(["a", new("d", "a")]), "which is listed too"),
            (json!([new("d", "a"), new("e", "a")]), "nodes[1]: a is replaced twice"),
            (json!(["x y/a"]), "nodes[0]: \"x y\" is not a valid zone"),
            (json!(["x/y/a"]), "nodes[0]: \"x/y\" is not a valid zone"),
            (json!(["x/a", "y/c", "http://u:1"]), "http://u:1 would have no availability zone"),
            (json!(["x/a", "X/c", "y/http://u:1"]), "X and x differ only in case"),
            (json!(["x/a", "y/c"]), "numbers of nodes: x 1, y 1; expected at least three"),
            (json!(["x/a", "x/c", "y/http://u:1"]), "Either have 2 more node(s)"),
            (
                json!(["x/a", "x/c", "y/http://u:1", "z/d=http://d:1"]),
                "1+1+1+1 would do too, but only if the machines really stand that way",
            ),
        ] {
            let error = next(json!({ "nodes": nodes })).unwrap_err().to_string();
            assert!(error.contains(phrase), "{nodes}: {error}");
        }
    }
}
