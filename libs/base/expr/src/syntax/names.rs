//! Rejects names that do not exist. They would be null, or fail, only when the expression is evaluated.

use super::{Node, Start, Step};
use crate::language::exists;
use crate::{NOW, NoExpression, Path};

/// Most names that an error lists.
const SHOWN_MAX: usize = 20;

impl Node {
    /// Checks that it reads only `names`, and uses only filters and tests that exist.
    pub(crate) fn check_names(&self, names: &[&str]) -> Result<(), NoExpression> {
        let paths = Path::read_by([self]);
        let unknown = paths.iter().filter_map(|path| unknown(path, names));
        let mut unknown: Vec<_> = unknown.map(|name| format!("{name:?}")).collect();
        if !names.contains(&NOW) {
            self.for_each(&mut |node| unknown.extend(matches!(node.start, Start::Now).then(|| format!("{NOW:?}"))));
        }
        if !unknown.is_empty() {
            let has_null = unknown.iter().any(|name| name.eq_ignore_ascii_case("\"null\""));
            let hint = if has_null { "; for null, write none" } else { "" };
            unknown.dedup();
            unknown.truncate(SHOWN_MAX);
            let (unknown, expected) = (unknown.join(" and no "), names[..names.len().min(SHOWN_MAX)].join(", "));
            return Err(NoExpression(format!("there is no {unknown}; expected {expected}{hint}")));
        }
        let mut steps = Vec::new();
        self.for_each(&mut |node| steps.extend(&node.steps));
        steps.into_iter().try_for_each(|step| match step {
            Step::Filter(name, _) => check_exists("filter", name),
            Step::Test(name, _) => check_exists("test", name),
            _ => Ok(()),
        })
    }
}

/// The unknown prefix of a path such as `steps.a.result`, if it has one.
fn unknown(path: &Path, names: &[&str]) -> Option<String> {
    let (first, rest) = path.segments().split_first()?;
    if names.contains(&first.as_str()) {
        return None;
    }
    let mut fields = names.iter().filter_map(|name| name.strip_prefix(first.as_str())?.strip_prefix('.')).peekable();
    if fields.peek().is_none() {
        return Some(first.clone());
    }
    let second = rest.first()?;
    (!fields.any(|field| field == second)).then(|| format!("{first}.{second}"))
}

fn check_exists(kind: &str, name: &str) -> Result<(), NoExpression> {
    if exists(kind, name) {
        return Ok(());
    }
    Err(NoExpression(format!("unknown {kind}: {kind} {name} is unknown")))
}
