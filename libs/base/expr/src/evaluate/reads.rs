//! Evaluates while recording each [`Read`].

use minijinja::Value;
use minijinja::value::ValueKind;

use super::Evaluator;
use super::budget::VISIT;
use super::value::items;
use crate::NoValue;
use crate::path::Path;
use crate::reads::{Presence, Read};
use crate::syntax::{Node, Start, Step};

impl Evaluator<'_> {
    /// The reads of all that `work` evaluates.
    pub(crate) fn record_reads<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, NoValue>,
    ) -> Result<Vec<Read>, NoValue> {
        self.reads = Some(Vec::new());
        work(self)?;
        Ok(self.reads.take().unwrap_or_default())
    }

    /// Like [`node`](Self::node), while reads are recorded.
    pub(super) fn recorded_node(&mut self, node: &Node) -> Result<Value, NoValue> {
        let (first, mut path) = (self.read_count(), Path::at_start_of(node));
        let mut value = self.start(&node.start)?;
        let is_lookup = |step: &&Step| matches!(step, Step::Field(_) | Step::Item(_));
        let lookups = node.steps.iter().take_while(is_lookup).count();
        for index in 0..=node.steps.len() {
            if index == lookups {
                self.record(path.clone(), presence(&value));
            } else if index > lookups && path.is_some() && has_gap(&value) {
                self.record(path.take(), Presence::Missing);
            }
            let Some(step) = node.steps.get(index) else { break };
            if handles_absence(step) {
                self.excuse_absence(first, &value);
                path = None;
            }
            // The argument of `default` is evaluated even if it is not used.
            let unused = (is_default(step) && presence(&value) == Presence::Present).then(|| self.read_count());
            self.budget.spend(VISIT)?;
            value = self.step(value, step, true)?;
            if let Some(unused) = unused {
                self.forget_reads(unused);
            }
        }
        Ok(value)
    }

    fn record(&mut self, path: Option<Path>, presence: Presence) {
        if let (Some(reads), Some(path)) = (&mut self.reads, path) {
            reads.push(Read { path, presence });
        }
    }

    pub(super) fn read_count(&self) -> usize {
        self.reads.as_ref().map_or(0, Vec::len)
    }

    pub(super) fn forget_reads(&mut self, first: usize) {
        if let Some(reads) = &mut self.reads {
            reads.truncate(first);
        }
    }

    /// Drops the absent values that led to `tested`, from read number `first` on. A boolean no longer shows that they were absent.
    pub(crate) fn excuse_absence(&mut self, first: usize, tested: &Value) {
        if let Some(reads) = self.reads.as_mut().filter(|_| tested.kind() != ValueKind::Bool) {
            let later = reads.split_off(first);
            reads.extend(later.into_iter().filter(|read| read.presence == Presence::Present));
        }
    }
}

fn presence(value: &Value) -> Presence {
    if value.is_undefined() {
        Presence::Missing
    } else if value.is_none() || value.as_str() == Some("") {
        Presence::Empty
    } else {
        Presence::Present
    }
}

/// Whether a later step has found nothing, as in `(lines|first).id` or `lines|map(attribute='id')`.
fn has_gap(value: &Value) -> bool {
    value.is_undefined() || items(value).is_some_and(|items| items.iter().any(Value::is_undefined))
}

fn is_default(step: &Step) -> bool {
    matches!(step, Step::Filter(name, _) if matches!(name.as_str(), "default" | "d"))
}

fn handles_absence(step: &Step) -> bool {
    match step {
        Step::And(_) | Step::Or(_) | Step::Not | Step::Test(..) => true,
        Step::Compare(others) => {
            matches!(others.as_slice(), [(_, Node { start: Start::Constant(other), .. })] if other.is_none())
        }
        Step::Filter(name, _) if matches!(name.as_str(), "select" | "reject") => true,
        _ => is_default(step),
    }
}
