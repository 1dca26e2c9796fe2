//! Previews the effect of a ring change on the placement of the keys.

use kv_api::{NodePreview, RingPreview, nodes_by_zone};
use register::reconfiguration::{Document, Layout, Phase};

use crate::ring::{PARTITIONS, Ring, RingError};

/// Compares the lists of `next` with those of the document's settled ring.
#[expect(clippy::cast_precision_loss, reason = "numbers of partitions are far below 2^52")]
pub(super) fn of(document: &Document, next: &Layout) -> Result<RingPreview, RingError> {
    let mut changing = document.clone();
    changing.phase = Phase::Copying(next.clone());
    let ring = Ring::of(changing, &[])?;
    let homes = ring.next_home_partitions().unwrap_or_default();
    let (mut moved, mut lists) = (0, vec![0; ring.backends().len()]);
    for (partition, new) in (0..PARTITIONS).filter_map(|partition| Some((partition, ring.next_list(partition)?))) {
        let old = ring.settled_list(partition);
        let is_new_home = |node: &&usize| !old.nodes[..old.homes].contains(node);
        moved += new.nodes[..new.homes].iter().filter(is_new_home).count();
        for node in new.nodes {
            lists[*node] += 1;
        }
    }
    let copies = (PARTITIONS * next.rf) as f64;
    let nodes = (0..ring.backends().len()).filter(|&node| ring.is_in_next(node));
    let nodes = nodes.map(|node| NodePreview {
        name: ring.backends()[node].name.to_string(),
        share: homes[node] as f64 / copies,
        list_share: f64::from(lists[node]) / PARTITIONS as f64,
    });
    Ok(RingPreview {
        rf: next.rf,
        zones: nodes_by_zone(&next.nodes),
        moved_share: moved as f64 / copies,
        nodes: nodes.collect(),
    })
}
