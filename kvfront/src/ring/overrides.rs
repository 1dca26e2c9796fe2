//! The URLs that `BACKENDS` gives to named nodes, where they differ from a stored document's.
//!
//! Two kvfronts may reach one node at different addresses, and a node may move without a change of the ring. So the setting overrides the
//! document. But a change may also give a node a new URL, and the setting is then out of date.

use std::sync::Arc;

use register::reconfiguration::Document;

use super::backend::Backend;

#[derive(Debug)]
struct Override {
    backend: Backend,
    /// The URL that the first stored document with this node gave it. The override applies only in place of that one.
    instead_of: Option<Arc<str>>,
}

/// The entries of `BACKENDS` that have not proved to be out of date.
#[derive(Debug)]
pub(super) struct Overrides(Vec<Override>);

impl Overrides {
    pub(super) fn new<'a>(backends: impl Iterator<Item = &'a Backend>) -> Self {
        let of = |backend: &Backend| Override { backend: backend.clone(), instead_of: None };
        Self(backends.map(of).collect())
    }

    /// The overrides that apply under a stored document.
    pub(super) fn under(&mut self, document: &Document) -> Vec<Backend> {
        let members = document.members();
        let mut applied = Vec::new();
        for Override { backend, instead_of } in &mut self.0 {
            let Some(member) = members.iter().find(|member| member.name == backend.name) else {
                continue;
            };
            let settled = document.ring.member(&member.name).unwrap_or(member);
            if *instead_of.get_or_insert_with(|| Arc::clone(&settled.url)) == member.url && backend.url != member.url {
                applied.push(backend.clone());
            }
        }
        // A node that is reached under two names would count twice in a quorum. Dropping one override may make another one collide.
        while let Some(index) = applied.iter().position(|backend| {
            let mut plain = members.iter().filter(|member| applied.iter().all(|own| own.name != member.name));
            plain.any(|member| member.url == backend.url)
        }) {
            applied.swap_remove(index);
        }
        applied
    }

    /// From now on this node is reached at the document's URL. False if there was no such entry.
    pub(super) fn remove(&mut self, backend: &Backend) -> bool {
        let before = self.0.len();
        self.0.retain(|own| own.backend != *backend);
        self.0.len() < before
    }
}
