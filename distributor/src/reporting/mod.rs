//! Generates reports: `generator` gathers their figures, and `job` sends those that are due.

mod generator;
mod job;

pub(crate) use self::generator::Generator;
pub(crate) use self::job::{Generated, abandon, generate_due, record};
