//! Keeps mutants out of the protocol's steps.

use std::fs;
use std::path::Path;

use super::{IdentityMutant, Mutant};

/// The longest rule, with its doc comment.
const MAX_RULE_LINES: usize = 16;

/// The runs of lines between blank lines that query a mutant, outside the module `mutants`.
fn items_with_mutants(path: &Path) -> Vec<String> {
    if path.file_stem().is_some_and(|name| name == "mutants") {
        return Vec::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flat_map(|entry| items_with_mutants(&entry.unwrap().path())).collect();
    }
    let source = String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned();
    let items = source.split("\n\n").filter(|item| item.contains(".is_active()"));
    items.map(str::to_owned).collect()
}

#[test]
fn each_mutant_is_known_to_exactly_one_small_rule() {
    // This path suits both packages that build these sources.
    let items = items_with_mutants(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kv/register/src"));
    for item in &items {
        let is_rule = item.contains("/// Rule: ") && item.lines().count() <= MAX_RULE_LINES;
        assert!(is_rule, "expected a small function with a `Rule:` comment:\n{item}");
    }
    let protocol = Mutant::ALL.iter().map(|mutant| format!("Mutant::{mutant:?}."));
    for name in protocol.chain(IdentityMutant::ALL.iter().map(|mutant| format!("Mutant::{mutant:?}."))) {
        assert_eq!(items.iter().filter(|item| item.contains(&name)).count(), 1, "{name}");
    }
}
