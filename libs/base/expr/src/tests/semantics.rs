//! Where the language differs from minijinja's, and what callers can ask about an expression.

use serde_json::json;
use serde_json::value::RawValue;

use super::{data, render};
use crate::{Condition, Json, Path, Template, Values};

#[test]
fn a_missing_value_is_none() {
    let values = data(r#"{"null":null,"zero":0,"items":[{"id":1,"at":{"x":1}},{"id":2},{"id":3,"at":null}]}"#);
    for text in [
        "data.missing is none and data.missing.deeper is none and data.null is none",
        "data.zero is not none and '' is not none",
        "data.missing == none and not data.missing != none and data.missing == data.null",
        "data.missing in [none, ''] and data.missing < -5",
        "data.missing is undefined and data.null is defined",
        "data.missing|default(5) == 5",
        "data.items|selectattr('at', 'none')|map(attribute='id') == [2, 3]",
        "data.items|rejectattr('at.x', 'none')|map(attribute='id') == [1]",
    ] {
        assert_eq!(Condition::new(text, &["data"]).unwrap().check(&values), Ok(true), "{text}");
    }
}

#[test]
fn numeric_text_compares_as_a_number() {
    let values = data(r#"{"amount":"5.00","limit":100.00,"items":[{"n":"9"},{"n":"10"},{"n":11}]}"#);
    for text in [
        "not data.amount > 100 and data.amount < data.limit and 100 > data.amount",
        "data.amount >= 5 and data.amount <= 5 and 1 < data.amount < 6",
        "'10' > '9' and ' 7 ' < 8 and '-3' < 0 and '007' < 8 and '1e3' > 999 and '.5' < 1",
        "'12345678901234567890123' > 12345678901234567890122",
        "data.amount is lt 100 and data.items|selectattr('n', '>', 9)|length == 2",
        "data.amount != '5'",
        "'2026-01-31' < '2026-02-01' and 'abc' < 'abd'",
    ] {
        let evaluated = Condition::new(text, &["data"]).unwrap().evaluate(&values);
        assert_eq!((evaluated.result, evaluated.warnings), (Ok(true), vec![]), "{text}");
    }
    let unequal = Condition::stored("data.amount != 5 and data.amount not in [5]").evaluate(&values);
    assert_eq!((unequal.result, unequal.warnings.len()), (Ok(true), 1));
}

#[test]
fn other_text_is_greater_than_a_number_with_a_warning() {
    let values = data(r#"{"n":"n/a","limit":1.10}"#);
    for (text, warning) in [
        (
            "data.n > data.limit and data.n > data.limit",
            r#""n/a" > 1.10: the text "n/a" is not a number, so it counts as greater than any number"#,
        ),
        ("data.n > '100'", "so both are compared as text"),
        ("5 < '1,000'", r#"the text "1,000""#),
        ("'' > 5", r#"the text """#),
        ("'NaN' > 5", r#"the text "NaN""#),
        ("'-inf' > 5", r#"the text "-inf""#),
        (r"('a\n' * 1000) is gt 5", r#"a\n…" > 5"#),
    ] {
        let evaluated = Condition::new(text, &["data"]).unwrap().evaluate(&values);
        assert_eq!((&evaluated.result, evaluated.warnings.len()), (&Ok(true), 1), "{text}");
        assert!(evaluated.warnings[0].to_string().contains(warning), "{evaluated:?}");
    }
    assert_eq!(render("'abcdefgh'|select('gt', 5)|length", &values).warnings.len(), 5);
}

#[test]
fn numbers_that_are_passed_on_keep_their_text() {
    let values = data(
        r#"{"id":12345678901234567890123,"price":1.10,"huge":1e400,"zero":0.00,
            "long":1234567890123456789012345678901234567890123,
            "prices":[2.50,1.10,3,1.1],"items":[{"k":"a","p":2.50},{"k":"b","p":1.10},{"k":"a","p":3}]}"#,
    );
    for (expression, expected) in [
        ("data.id", "12345678901234567890123"),
        ("[data.price, {'a': data.huge}]", r#"[1.10,{"a":1e400}]"#),
        ("data.long", "1234567890123456789012345678901234567890123"),
        ("data.missing|default(data.price)", "1.10"),
        ("data.zero or data.price", "1.10"),
        ("'€' ~ data.price ~ ' ' ~ data.id|string", r#""€1.10 12345678901234567890123""#),
        ("data.price|replace('.', ',')", r#""1,10""#),
        ("['%s'|format(data.price), '%.1f'|format(data.price)]", r#"["1.10","1.1"]"#),
        ("data.prices|join(' ')", r#""2.50 1.10 3 1.1""#),
        ("data.prices[:2] + data.prices|reverse", "[2.50,1.10,1.1,3,1.10,2.50]"),
        ("data.prices|sort", "[1.10,1.1,2.50,3]"),
        ("[data.prices|min, data.prices|first, data.prices|unique]", "[1.10,2.50,[2.50,1.10,3]]"),
        ("data.prices|select('lt', 2)", "[1.10,1.1]"),
        ("data.items|sort(attribute='p')|map(attribute='p')", "[1.10,2.50,3]"),
        ("data.items|min(attribute='p')", r#"{"k":"b","p":1.10}"#),
        ("(data.items|groupby('k')|first).list|join('+', 'p')", r#""2.50+3""#),
        ("data.items[0]|dictsort", r#"[["k","a"],["p",2.50]]"#),
        ("dict(data.items[0], q=data.price)", r#"{"k":"a","p":2.50,"q":1.10}"#),
        // Computing yields a new number.
        ("[data.price * 2, data.price|float, data.items|sum(attribute='p')]", "[2.2,1.1,6.6]"),
        ("data.id + 1", "12345678901234567890124"),
        ("[data.price == 1.1, data.prices[:2] == [2.5, 1.1], 2.5 in data.prices]", "[true,true,true]"),
        ("[data.price is number, data.price is float, data.price is string]", "[true,true,false]"),
    ] {
        let result = render(expression, &values).result.map(|json| json.to_string());
        assert_eq!(result.as_deref(), Ok(expected), "{expression}");
    }
    let template: Json = r#"{"fixed":5.00,"text":"${data.price} for ${data.id}"}"#.parse().unwrap();
    let rendered = Template::from_json(&template, &["data"]).unwrap().render(&values);
    let expected = r#"{"fixed":5.00,"text":"1.10 for 12345678901234567890123"}"#;
    assert_eq!(rendered.result.unwrap().to_string(), expected);

    let raw: &RawValue = serde_json::from_str("[1.10]").unwrap();
    let values = values.with("data", &raw);
    assert_eq!(render("data", &values).result.unwrap().to_string(), "[1.10]");
}

#[test]
fn paths_are_what_is_read() {
    let dotted = |paths: Vec<Path>| paths.iter().map(Path::to_string).collect::<Vec<_>>().join(" ");
    for (text, expected) in [
        ("steps.a.reslt.id > 5 and steps['a'].reslt['id'] < 9", "steps.a.reslt.id"),
        ("input.items[0].n|default(steps['b-1'].status)", "input.items.0.n steps.b-1.status"),
        ("steps[input.name].result", "input.name steps"),
        ("[a.x, {b: c[d:]}] if range(e)|length is gt(f) else -g", "a.x b c d e f g"),
    ] {
        assert_eq!(dotted(Condition::stored(text).paths()), expected, "{text}");
    }
    let template = Template::stored(&json!({ "a": ["${x.b}", "${x.a} and ${y}"], "b": 5 }).into());
    assert_eq!(dotted(template.paths()), "x.a x.b y");
    assert!(Condition::new("steps['b'].result", &["steps.a"]).is_err());
}

#[test]
fn a_stored_expression_beyond_a_limit_loads_and_fails_with_the_reason() {
    let text = format!("data{}", ".a".repeat(2_000));
    let reason = Condition::new(&text, &["data"]).unwrap_err();
    assert!(reason.to_string().contains("128 levels"), "{reason}");

    let condition = Condition::stored(&text);
    assert_eq!(condition.defect(), Some(&reason));
    assert_eq!(condition.check(&data("1")).unwrap_err().to_string(), reason.to_string());

    let template = Template::stored(&json!([format!("${{{text}}}")]).into());
    assert_eq!(template.defect(), Some(&reason));
    assert_eq!(template.render(&data("1")).result.unwrap_err().to_string(), reason.to_string());

    let sound = Condition::stored("unlisted is none");
    assert_eq!((sound.defect(), sound.check(&Values::new(&json!({})))), (None, Ok(true)));
}
