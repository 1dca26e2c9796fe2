//! A node's part in [a refill that copies](register::repair::refill::at_rest). A source sets the bar and lists its records, and the
//! refilled node stores the copies.

use register::membership::NodeStatus;
use register::repair::refill::messages::{Listing, Range};
use register::{Ballot, Epoch, Key, Reply, Request, Standing, State};

use crate::storage::Store;
use crate::storage::database::node_row::NodeRow;
use crate::storage::error::StoreError;
use crate::storage::read::pages::refill::read_listing;
use crate::storage::write::job::{Job, Origin};
use crate::storage::write::writer::Writer;

impl Store {
    /// Stores a bar durably, and returns the node's status afterwards.
    pub(crate) async fn set_bar(&self, epoch: Epoch, bar: Ballot) -> Result<NodeStatus, StoreError> {
        self.submit(|responder| Job::Bar { bar, epoch, responder }).await
    }

    pub(crate) async fn list_for_refill(&self, range: Range) -> Result<Listing, StoreError> {
        let listing = self.readers.run_on_snapshot(&self.view, move |snapshot| read_listing(snapshot, &range));
        listing.await?.ok_or_else(|| StoreError::Failed {
            reason: "this node does not vote, or has not raised its bar for this refill".to_owned(),
        })
    }

    /// Stores copies durably, and returns the keys that it has rejected.
    pub(crate) async fn store_copies(
        &self,
        epoch: Epoch,
        incarnation: u64,
        records: Vec<(Key, Ballot, State)>,
    ) -> Result<Vec<Key>, StoreError> {
        let request = |(key, ballot, state): (Key, _, _)| (key.clone(), (key, Request::Copy { ballot, state }));
        let (keys, requests): (Vec<_>, _) = records.into_iter().map(request).unzip();
        let replies = self.decide_for(Origin::Refill { epoch, incarnation }, requests).await?;
        // The coordinator must restore these keys in the slower way. If it took them for stored, the node would vote without them.
        let rejected = keys.into_iter().zip(replies).filter(|(_, reply)| *reply != Reply::Installed);
        Ok(rejected.map(|(key, _)| key).collect())
    }
}

impl Writer {
    /// Stores the bar of another node's refill, unless this node has a higher one.
    pub(crate) fn set_bar(&mut self, bar: Ballot, epoch: Epoch) -> Result<NodeStatus, StoreError> {
        self.placement.compare(self.node.epoch, epoch)?;
        // The coordinator takes this reply as proof that the node will accept nothing more up to the bar. A node that does not vote may be
        // running on old files, and its newer ones could return without the bar.
        if self.node.standing != Standing::Voting || self.node.floor < bar {
            let reason = "this node does not vote, or has not raised its floor for this refill".to_owned();
            return Err(StoreError::Failed { reason });
        }
        if bar > self.node.bar {
            // The bar takes a commit number, which the other nodes record. Without one, a rollback that removes the bar would go unnoticed,
            // and the node would again take the late accepts that the bar rules out.
            let commit = self.node.commit + 1;
            self.commit_row(NodeRow { bar, commit, ..self.node })?;
            self.shared.feed.append(Vec::new(), commit);
        }
        Ok(self.node.status(&self.peers))
    }
}
