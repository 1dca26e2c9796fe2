//! The data that an expression reads.

use std::collections::BTreeSet;
use std::fmt;

use crate::language::function;
use crate::syntax::{Node, Start, Step};

/// A name and the fields that follow it. `steps.a.result[0]` and `steps['a'].result.0` are both `steps.a.result.0`.
///
/// A path ends where the next field is not a constant: `steps[input.name].result` reads `steps` and `input.name`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path(Vec<String>);

impl Path {
    /// The name, then the fields. It is never empty.
    #[must_use]
    pub fn segments(&self) -> &[String] {
        &self.0
    }

    /// The paths in these expressions, sorted and distinct.
    pub(crate) fn read_by<'a>(expressions: impl IntoIterator<Item = &'a Node>) -> Vec<Self> {
        let mut paths = BTreeSet::new();
        for expression in expressions {
            expression.for_each(&mut |node| paths.extend(Self::at_start_of(node)));
        }
        paths.into_iter().collect()
    }

    pub(crate) fn at_start_of(node: &Node) -> Option<Self> {
        let Start::Name(name) = &node.start else { return None };
        let name = name.to_string();
        let fields = node.steps.iter().map_while(|step| match step {
            Step::Field(field) => Some(field.to_string()),
            _ => None,
        });
        let is_data = function(&name).is_none();
        is_data.then(|| Self([name].into_iter().chain(fields).collect()))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0.join("."))
    }
}
