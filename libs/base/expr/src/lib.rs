//! Expressions that users write: a [`Condition`] such as `data.weight > 5 and data.status in ['failed', 'cancelled']`, and a
//! [`Template`] such as `{"count": "${data.total}"}`.
//!
//! The language is that of minijinja's expressions, with `and`, `or`, `not` and `in`. A missing value is null, which is smaller than
//! any number. A text is greater than any number: `data.n|float > 5` compares a number that was sent as text.

mod template;

use std::sync::LazyLock;

use minijinja::value::Serde;
use minijinja::{Environment, ErrorKind, Expression, UndefinedBehavior, Value};
use serde::Serialize;

pub use crate::template::{NoValue, Template};

/// Longest text of an expression, in bytes.
pub const LENGTH_MAX: usize = 4 * 1024;
/// Most names that an error lists.
const SHOWN_MAX: usize = 20;
/// Limits the time and the memory of one evaluation. A step costs 1, and so do 64 bytes of data.
const FUEL: u64 = 100_000;

static LANGUAGE: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut language = Environment::new();
    // A path through a missing value yields a missing value, not an error.
    language.set_undefined_behavior(UndefinedBehavior::Chainable);
    language.set_fuel(Some(FUEL));
    language
});

/// A condition.
#[derive(Debug)]
pub struct Condition(Expression<'static, 'static>);

/// Values that expressions read. They are converted once for all expressions.
#[derive(Debug, Clone)]
pub struct Values(Value);

impl Values {
    /// Builds an object from values that are already converted, without copying them.
    #[must_use]
    pub fn object<T: Into<String>>(fields: impl IntoIterator<Item = (T, Self)>) -> Self {
        let fields = fields
            .into_iter()
            .map(|(name, value)| (Value::from(name.into()), value.0));
        Self(Value::from_pairs(fields))
    }

    /// Returns these values with `name` added or replaced.
    #[must_use]
    pub fn with(&self, name: &str, value: &impl Serialize) -> Self {
        let names = self.0.try_iter().into_iter().flatten();
        let others = names.filter(|key| key.as_str() != Some(name));
        let others = others.filter_map(|key| Some((key.clone(), self.0.get_item(&key).ok()?)));
        let new = (Value::from(name), Value::from(Serde(value)));
        Self(Value::from_pairs(others.chain([new])))
    }

    /// Converts a value. The fields of an object are the names in expressions.
    pub fn new(value: &impl Serialize) -> Self {
        Self(Value::from(Serde(value)))
    }
}

/// An invalid expression. The message says what is wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoExpression(String);

impl Condition {
    /// Compiles a condition that may use `names`. Other names are refused, because they would always be null. A dotted name such as
    /// `steps.a` limits `steps` to the fields that are listed this way.
    ///
    /// # Errors
    /// [`NoExpression`]
    pub fn new(text: &str, names: &[&str]) -> Result<Self, NoExpression> {
        compile(text, names).map(Self)
    }

    /// Whether it holds for these values.
    ///
    /// # Errors
    /// It cannot be evaluated, as with a division by zero.
    pub fn check(&self, values: &Values) -> Result<bool, NoValue> {
        let result = self.0.eval(values.0.clone());
        result
            .map(|value| value.is_true())
            .map_err(|error| NoValue(plain(&error)))
    }

    /// Like [`check`](Self::check), but false if the condition cannot be evaluated.
    #[must_use]
    pub fn holds(&self, values: &Values) -> bool {
        self.check(values).unwrap_or(false)
    }
}

/// Compiles an expression that may use `names`.
fn compile(text: &str, names: &[&str]) -> Result<Expression<'static, 'static>, NoExpression> {
    let refuse = |issue: String| Err(NoExpression(issue));
    if text.len() > LENGTH_MAX {
        return refuse(format!("it has {} bytes; at most {LENGTH_MAX} are allowed", text.len()));
    }
    let expression = match LANGUAGE.compile_expression_owned(text.to_owned()) {
        Ok(expression) => expression,
        Err(error) => return refuse(plain(&error)),
    };
    let paths = expression.undeclared_variables(true);
    if let Some(name) = paths.iter().find_map(|path| unknown(path, names)) {
        let some: Vec<&str> = names.iter().copied().take(SHOWN_MAX).collect();
        return refuse(format!("there is no {name:?}; expected {}", some.join(", ")));
    }
    check_filters(text)?;
    Ok(expression)
}

/// The unknown prefix of a path such as `steps.a.result`, if it has one.
fn unknown<'a>(path: &'a str, names: &[&str]) -> Option<&'a str> {
    let first = path.split('.').next().unwrap_or_default();
    if names.contains(&first) || LANGUAGE.globals().any(|(own, _)| own == first) {
        return None;
    }
    let mut fields = names
        .iter()
        .filter_map(|name| name.strip_prefix(first)?.strip_prefix('.'))
        .peekable();
    if fields.peek().is_none() {
        return Some(first);
    }
    let second = path[first.len()..]
        .trim_start_matches('.')
        .split('.')
        .next()
        .unwrap_or_default();
    let is_known = second.is_empty() || fields.any(|field| field == second);
    (!is_known).then(|| &path[..first.len() + 1 + second.len()])
}

/// Refuses unknown filters and tests, as in `x|kilos` and `x is heavy`. minijinja itself looks them up only during evaluation.
fn check_filters(text: &str) -> Result<(), NoExpression> {
    let mut quote = None;
    let mut before = ' ';
    for (at, letter) in text.char_indices() {
        match quote {
            Some(_) if before == '\\' => {}
            Some(open) if letter == open => quote = None,
            Some(_) => {}
            None if matches!(letter, '\'' | '"') => quote = Some(letter),
            None => {
                let rest = text[at..].trim_start_matches(|letter: char| letter == '|' || letter.is_whitespace());
                let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
                let use_of = |rest: &str, form: &str| {
                    let name = rest.split(|letter| !is_word(letter)).next().unwrap_or_default();
                    let used = LANGUAGE.compile_expression_owned(format!("none {form} {name}"));
                    match used.map(|used| used.eval(Value::default())) {
                        Ok(Err(error)) if is_unknown(error.kind()) => Err(NoExpression(plain(&error))),
                        _ => Ok(()),
                    }
                };
                if letter == '|' {
                    use_of(rest, "|")?;
                } else if !is_word(before) && text[at..].starts_with("is ") {
                    let rest = rest[2..].trim_start();
                    use_of(rest.strip_prefix("not ").unwrap_or(rest).trim_start(), "is")?;
                }
            }
        }
        before = if before == '\\' && letter == '\\' { ' ' } else { letter };
    }
    Ok(())
}

fn is_unknown(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::UnknownFilter | ErrorKind::UnknownFunction | ErrorKind::UnknownTest
    )
}

/// The error message without its location, which is always line 1.
fn plain(error: &minijinja::Error) -> String {
    let text = error.detail().unwrap_or("it cannot be read");
    format!("{}: {text}", error.kind())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn conditions_compare_what_is_there() {
        let values =
            json!({ "type": "delivery_failed", "data": { "weight": 7.5, "text": "12", "tags": ["a"], "none": null } });
        for (text, expected) in [
            ("data.weight > 5 and type == 'delivery_failed'", true),
            ("data.weight > 5 and not data.tags", false),
            ("'a' in data.tags or data.weight > 100", true),
            ("data.missing.deeper > -5", false),
            ("data.none < 0", true),
            ("data.text|float > 13", false),
            (
                "data.missing is not defined and data.text is string and 'a|b is c' != 'it''s'",
                true,
            ),
            ("data.weight / 0 > 1", false),
            ("'x' * 1000000000 == ''", false),
        ] {
            let condition = Condition::new(text, &["type", "data"]).unwrap();
            assert_eq!(condition.holds(&Values::new(&values)), expected, "{text}");
        }
        let values = Values::object([("steps", Values::object([("a", Values::new(&json!({ "n": 5 })))]))]);
        for text in ["steps.a.n == 5", "steps|length == 1", "steps['a'].n == 5"] {
            assert!(Condition::new(text, &["steps.a"]).unwrap().holds(&values), "{text}");
        }
    }

    #[test]
    fn what_is_no_condition_says_why() {
        for (text, why) in [
            ("data.weight >", "end of input"),
            ("data.weight = 5", "unexpected"),
            ("weight > 5", "\"weight\"; expected type, data"),
            ("data.weight|kilos > 5", "kilos"),
            ("data.weight > 5 and data.weight | kilos > 5", "kilos"),
            ("data.weight > 5 and data.weight is not heavy", "heavy"),
            ("now() > 5", "now"),
            ("steps.b.result > 5", "\"steps.b\"; expected type, data, steps.a"),
            ("type in ['a'] and steps['b'].n > steps.c", "\"steps.c\""),
            (&"1 + ".repeat(2_000), "bytes"),
            (&"(".repeat(4_000), "syntax"),
        ] {
            let error = Condition::new(text, &["type", "data", "steps.a"])
                .unwrap_err()
                .to_string();
            assert!(error.contains(why), "{text:.40}: {error}");
        }
    }
}
