//! Expressions that users write: a [`Condition`] such as `data.weight > 5 and data.status in ['failed', 'cancelled']`, and a
//! [`Template`] such as `{"count": "${data.total}"}`.
//!
//! The language is that of minijinja's expressions, with these differences:
//!
//! - A missing value is null: it `is none`, equals `none`, and is smaller than any number.
//! - `<`, `<=`, `>` and `>=` compare numeric text as a number. Other text is greater than any number, with a [`Warning`].
//! - They, `sort`, `min` and `max` order RFC 3339 times with a zone as times.
//! - A time plus or minus a duration is a time, and the difference of two times is in seconds. `|seconds` converts either to a number.
//! - `now()` is the time that the caller gives with [`Values::at`].
//! - A number that is only passed on keeps its text (see [`Json`]), also through `|tojson` and `|urlencode`.
//!
//! An expression must not be able to stop the process, so stack, memory and time are limited whatever the
//! expression and the data are. minijinja's fuel alone does not do that: it counts neither nested nor lazy values, and its compiler
//! recurses and folds constants without a limit. So minijinja parses (`syntax`) and supplies operators and filters, while `evaluate`
//! walks the tree and charges a budget before each operation.

mod condition;
mod evaluate;
mod json;
mod language;
mod outcome;
mod path;
mod reads;
mod syntax;
mod template;
#[cfg(test)]
mod tests;
mod values;

pub use crate::condition::Condition;
pub use crate::json::{Json, Number};
pub use crate::outcome::{Evaluated, NoExpression, NoValue, Warning};
pub use crate::path::Path;
pub use crate::reads::{Presence, Read};
pub use crate::syntax::LENGTH_MAX;
pub use crate::template::{Template, expression_end};
pub use crate::values::{NOW, Values};
