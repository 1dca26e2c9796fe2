//! Properties of generated expressions.

use minijinja::Value;
use minijinja::value::Serde;
use proptest::prelude::{Strategy, prop_oneof};
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};
use proptest::{prop_assert, prop_assert_eq};
use serde_json::json;

use super::{capped, data, render};
use crate::language::{LANGUAGE, catch_panic};
use crate::{Condition, Json, Values};

/// Every operator, filter, test and function. `X` and `Y` stand for operands.
#[rustfmt::skip]
const FORMS: &[&str] = &[
    "X + Y", "X - Y", "X * Y", "X / Y", "X // Y", "X % Y", "X ** Y", "X ~ Y", "-X", "not X", "X and Y", "X or Y",
    "X == Y", "X != Y", "X < Y", "X <= Y", "X > Y", "X >= Y", "X in Y", "X not in Y", "0 < X <= Y", "X if Y", "1 if X else Y",
    "[X, Y]", "(X, Y)", "{'a': X, 'b': Y}", "{X: Y}", "X.a", "X[Y]", "X[0]", "X[-1]", "X[Y:]", "X[:Y]", "X[::Y]",
    "range(X)", "range(0, X, Y)", "dict(X, a=Y)", "dict(**X)", "namespace(a=X).a", "debug(X)",
    "X|abs", "X|attr(Y)", "X|batch(Y)", "X|batch(2, Y)", "X|bool", "X|capitalize", "X|chain(Y)", "X|chain(*Y)", "X|count",
    "X|default(Y)", "X|d(Y, true)", "X|dictsort", "X|dictsort(by='value')", "X|escape", "X|first", "X|float", "X|float(Y)",
    "X|format(Y)", "'%s %s'|format(X, Y)", "X|groupby('a')", "X|groupby('a', default=Y)|map(attribute='list')", "X|indent(Y)",
    "X|int", "X|int(Y)", "X|items", "X|join", "X|join(Y)", "X|join('-', attribute='a')", "X|last", "X|length", "X|lines", "X|list",
    "X|lower", "X|map('string')", "X|map('default', Y)", "X|map(attribute='a')", "X|map(attribute='b', default=Y)", "X|max",
    "X|min", "X|min(attribute='a')", "X|pprint", "X|reject", "X|reject('eq', Y)", "X|rejectattr('a', 'odd')", "X|replace('a', Y)",
    "X|reverse", "X|round", "X|round(Y)", "X|safe", "X|select", "X|select('in', Y)", "X|selectattr('a')",
    "X|selectattr('a', 'gt', Y)", "X|slice(Y)", "X|slice(2, Y)", "X|sort", "X|sort(attribute='a,b', reverse=true)", "X|split",
    "X|split(Y)", "X|string", "X|sum", "X|sum(start=Y)", "X|sum('a')", "X|title", "X|trim", "X|trim(Y)", "X|unique",
    "X|unique(attribute='a')", "X|upper", "X|zip(Y)", "X|seconds", "X|tojson", "X|tojson(Y)", "X|urlencode",
    "X is boolean", "X is defined", "X is divisibleby(Y)", "X is endingwith(Y)", "X is eq(Y)", "X is even", "X is false",
    "X is filter", "X is float", "X is ge(Y)", "X is in(Y)", "X is integer", "X is iterable", "X is lower", "X is lt(Y)",
    "X is mapping", "X is ne(Y)", "X is none", "X is number", "X is odd", "X is safe", "X is sameas(Y)", "X is sequence",
    "X is startingwith(Y)", "X is string", "X is test", "X is true", "X is undefined", "X is upper",
];

#[rustfmt::skip]
const ORDINARY: &[&str] = &[
    "0", "2", "-3", "2.5", "true", "none", "''", "'a'", "'Two words'", "[]", "[3, 1, 2]", "['b', 'A', 'a']", "(1, 2)",
    "data.order", "data.items", "data.missing",
];

#[rustfmt::skip]
const EXTREME: &[&str] = &[
    "0", "2", "-1", "1000", "60000", "9223372036854775807", "1e308", "''", "'a' * 60000", "'%(a)s ' * 9999", "range(9999)",
    "['a' * 60000] * 9999", "[[[0] * 999] * 999] * 999", "[{'a': data.exact}] * 999", "data", "data.deep", "data.exact",
    "data.missing", "debug",
];

fn fill(form: &str, x: &str, y: &str) -> String {
    let operand = |letter| match letter {
        'X' => format!("({x})"),
        'Y' => format!("({y})"),
        other => other.to_string(),
    };
    form.chars().map(operand).collect()
}

fn expressions(leaves: &'static [&str], depth: u32) -> impl Strategy<Value = String> {
    let leaf = move || select(leaves).prop_map(str::to_owned);
    leaf().prop_recursive(depth, 32, 2, move |inner| {
        let y = prop_oneof![3 => leaf(), 1 => inner.clone()];
        (select(FORMS), inner, y).prop_map(|(form, x, y)| fill(form, &x, &y))
    })
}

fn runner(cases: u32) -> TestRunner {
    TestRunner::new(Config { cases, failure_persistence: None, ..Config::default() })
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn any_expression_ends_within_the_limits() {
    capped(|| {
        let deep = format!("{}1{}", "[".repeat(126), "]".repeat(126));
        let values = data(&format!(r#"{{"exact":1.10,"deep":{deep}}}"#));
        let outcome = runner(200).run(&expressions(EXTREME, 5), |expression| {
            match render(&expression, &values).result {
                // Escapes and long numbers are not counted in full.
                Ok(json) => prop_assert!(json.depth() <= 128 && json.to_string().len() < 8 * 1024 * 1024),
                Err(error) => prop_assert!(error.to_string().len() < 1024),
            }
            Ok(())
        });
        outcome.unwrap();
    });
}

/// Compares with minijinja's own evaluation.
struct Reference {
    theirs: Value,
    ours: Values,
}

impl Reference {
    fn new() -> Self {
        let items = json!([{ "a": 2, "b": "x" }, { "a": 1.5, "b": "Y" }, { "a": 2, "b": "z" }]);
        let json = json!({ "data": { "order": { "a": 7, "b": "text", "c": [true] }, "items": items } });
        Self { theirs: Value::from(Serde(&json)), ours: Values::new(&json) }
    }

    fn result(&self, expression: &str) -> Option<Json> {
        let evaluate = || LANGUAGE.compile_expression(expression)?.eval(self.theirs.clone());
        serde_json::to_value(catch_panic(evaluate)?.ok()?).ok().map(Json::from)
    }
}

/// Whether a form may treat a missing value as none, which minijinja does not.
fn equates_missing_with_none(form: &str) -> bool {
    let comparisons = ["=", "<", ">", " in", "'in'", "eq", "ne(", "ge(", "lt(", "is none"];
    comparisons.iter().any(|comparison| form.contains(comparison))
}

#[test]
fn each_operation_gives_the_result_of_minijinja() {
    let reference = Reference::new();
    let mut differences = Vec::new();
    for form in FORMS {
        let ys = if form.contains('Y') { ORDINARY } else { &ORDINARY[..1] };
        for (x, y) in ORDINARY.iter().flat_map(|x| ys.iter().map(move |y| (*x, *y))) {
            let is_missing_and_none =
                [x, y].contains(&"data.missing") && ([x, y].contains(&"none") || *form == "X is none");
            let expression = fill(form, x, y);
            assert!(Condition::new(&expression, &["data"]).is_ok(), "{expression}");
            let Some(expected) = reference.result(&expression) else {
                continue;
            };
            let actual = render(&expression, &reference.ours).result;
            if actual.as_ref() != Ok(&expected) && !(is_missing_and_none && equates_missing_with_none(form)) {
                differences.push(format!("{expression}: {actual:?} instead of {expected}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn rows_of_operators_give_the_result_of_minijinja() {
    const OPERANDS: &[&str] =
        &["2", "-3", "2.5", "data.order.a", "data.items|length", "data.items[1].a", "(1 + 2)", "0"];
    const OPERATORS: &[&str] =
        &["+", "-", "*", "/", "//", "%", "<", ">=", "==", "!=", "and", "or", "and not", "if 0 else"];
    let reference = Reference::new();
    let rest = proptest::collection::vec((select(OPERATORS), select(OPERANDS)), 1..8);
    let outcome = runner(500).run(&(select(OPERANDS), rest), |(first, rest)| {
        let append = |text, (operator, operand)| format!("{text} {operator} {operand}");
        let expression = rest.into_iter().fold(first.to_owned(), append);
        let actual = render(&expression, &reference.ours).result.ok();
        prop_assert_eq!(actual, reference.result(&expression), "{}", expression);
        Ok(())
    });
    outcome.unwrap();
}
