//! What minijinja supplies: operators, filters, tests and functions.

use std::panic::{self, AssertUnwindSafe};
use std::sync::LazyLock;

use minijinja::{Environment, Error, Expression, UndefinedBehavior, Value};
use text::shorten;

/// minijinja's own limit for one expression. With it, `*`, `replace`, `indent` and others check the size of a result before they
/// allocate it. One fuel pays for 64 bytes.
const FUEL: u64 = 100_000;
/// Most characters of an error's detail, which may quote data.
const DETAIL_MAX: usize = 200;
/// The filters that only the evaluator has.
const OWN_FILTERS: [&str; 3] = ["seconds", "tojson", "urlencode"];

pub(crate) static LANGUAGE: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut language = Environment::new();
    language.set_undefined_behavior(UndefinedBehavior::Chainable);
    language.set_fuel(Some(FUEL));
    language
});

/// An operator that computes a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
    FloorDivide,
    Remainder,
    Power,
    Concatenate,
    Negate,
    Slice,
}

/// minijinja runs its operators only inside expressions, so there is one for each, in the order of [`Operator`].
static OPERATORS: LazyLock<[Expression<'static, 'static>; 10]> = LazyLock::new(|| {
    let sources = ["a + b", "a - b", "a * b", "a / b", "a // b", "a % b", "a ** b", "a ~ b", "-a", "a[b:c:d]"];
    sources.map(|source| LANGUAGE.compile_expression(source).expect("the sources are valid"))
});

impl Operator {
    /// Applies it. The result may be lazy.
    pub(crate) fn apply(self, operands: impl IntoIterator<Item = Value>) -> Result<Value, Error> {
        OPERATORS[self as usize].eval(Value::from_pairs(["a", "b", "c", "d"].into_iter().zip(operands)))
    }
}

/// The global function `name`, such as `range`.
pub(crate) fn function(name: &str) -> Option<Value> {
    LANGUAGE.globals().find(|(own, _)| *own == name).map(|(_, value)| value)
}

/// Whether there is a `kind`, which is `filter` or `test`, of this name. minijinja has a test for each kind, which tells.
pub(crate) fn exists(kind: &str, name: &str) -> bool {
    (kind == "filter" && OWN_FILTERS.contains(&name))
        || matches!(LANGUAGE.empty_state().perform_test(kind, &[name.into()]), Ok(true))
}

/// The message of an error without its location, which is always line 1.
pub(crate) fn describe(error: &Error) -> String {
    match error.detail() {
        Some(detail) => format!("{}: {}", error.kind(), shorten::to_chars(detail, DETAIL_MAX)),
        None => error.kind().to_string(),
    }
}

/// Runs `work`, and returns `None` if it panics. minijinja does for some extreme arguments, such as a step of `-2**63`.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Option<T> {
    panic::catch_unwind(AssertUnwindSafe(work)).ok()
}
