//! Describes a node's damaged files and the remedy, for `ring status` and `doctor`.

use kv_api::NodeDamage;

/// The section of the manual that has the remedies.
pub(crate) const RUNBOOK: &str = "docs/operations/operations.md, \"A disk returns wrong bytes\"";
/// The remedy for keys that no quorum can read.
pub(crate) const RESCUE_KEYS: &str =
    "`dronedispatch ring rescue` lists them, and with a key accepts its newest surviving copy";

/// One consequence of damage.
pub(crate) struct Problem {
    /// Whether requests fail until the operator acts.
    pub(crate) is_outage: bool,
    pub(crate) found: String,
    pub(crate) remedy: &'static str,
}

/// The problems of one node, the most serious first.
pub(crate) fn problems(name: &str, damage: &NodeDamage) -> Vec<Problem> {
    let warning = |found, remedy| Problem { is_outage: false, found, remedy };
    let mut problems = Vec::new();
    if damage.unrestorable > 0 {
        let keys = damage.unrestorable;
        problems.push(Problem {
            is_outage: true,
            found: format!("{keys} damaged key(s) on {name} have no quorum of readable copies, and return 503"),
            remedy: RESCUE_KEYS,
        });
    }
    if damage.keys > damage.unrestorable {
        problems.push(warning(
            format!("{name} has {} damaged key(s) to restore", damage.keys - damage.unrestorable),
            "keep the other nodes up while kvfront restores them",
        ));
    }
    if damage.salvaged {
        problems.push(warning(
            format!("the database of {name} was damaged, so it counts as a lost disk"),
            "keep the other nodes up while kvfront refills it; without a quorum, use `backup --from-nodes`",
        ));
    }
    if damage.found > 0 {
        problems.push(warning(
            format!("{name} has found damage {} time(s) since its start", damage.found),
            "check its disk, and replace it if this repeats",
        ));
    }
    if !damage.kept_folders.is_empty() {
        problems.push(warning(
            format!("{name} keeps damaged files in {}", damage.kept_folders.join(", ")),
            "delete them once all nodes vote and no key is damaged",
        ));
    }
    problems
}
