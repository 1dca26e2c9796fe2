//! Ring documents for tests.

use register::partition::{PARTITIONS, partition_of};
use register::reconfiguration::{Adoption, Document, Layout, Member, Phase, Stage};
use register::scan::Partitions;
use register::{Epoch, Key};

/// The name of the node under test.
pub(crate) const NAME: &str = "a";

/// The epoch of the document with this number.
pub(crate) const fn epoch(number: u64) -> Epoch {
    Epoch(6 + number)
}

/// A ring of these nodes.
pub(crate) fn layout(names: &[&str]) -> Layout {
    let member =
        |name: &&str| Member { name: (*name).into(), url: format!("http://{name}:9000").into(), seat: (*name).into() };
    let nodes = names.iter().map(member).collect();
    Layout { nodes, rf: 1 }
}

/// A document whose rings name the node. If it is settled, it takes the partitions of `taken` away.
pub(crate) fn adoption(number: u64, stage: Stage, taken: &[Key]) -> Adoption {
    let document = Document {
        number,
        epoch: epoch(number),
        cluster: Some(epoch(2)),
        phase: match stage {
            Stage::Settled => Phase::Settled,
            Stage::Copying => Phase::Copying(layout(&[NAME, "b", "c"])),
            Stage::Joint => Phase::Joint(layout(&[NAME, "b", "c"])),
        },
        settled_at: if stage == Stage::Settled { number } else { 1 },
        ..Document::first(layout(&[NAME, "b"]), epoch(1))
    };
    let mut kept = vec![true; PARTITIONS];
    for key in taken {
        kept[partition_of(key)] = false;
    }
    let mut keeps = Partitions::default();
    for partition in (0..PARTITIONS).filter(|partition| kept[*partition]) {
        keeps.insert(partition);
    }
    let name = NAME.into();
    Adoption { document, name, keeps }
}
