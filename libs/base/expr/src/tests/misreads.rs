//! Expressions that would silently mean something else than they seem to.

use super::{data, render};
use crate::Condition;

const DATA: &str = r#"{"p":"12","q":3,"amount":5000,"name":"Ann","line1":"x","id":1,"off":"false",
    "items":[{"price":"9"},{"price":"10"}]}"#;

#[test]
fn a_likely_mistake_keeps_its_result_and_warns() {
    for (text, expected, warning) in [
        ("data.p * data.q == '121212'", true, "|float or |int"),
        ("'7' * 2 > 50", true, "repeated"),
        ("data.p + data.p == '1212'", true, "joined"),
        ("['9', '10']|max == '9'", true, "max orders"),
        ("(data.items|sort(attribute='price'))[0].price == '10'", true, "sort orders"),
        ("data.amout < 100", true, r#"no field "amout"; did you mean "amount"?"#),
        ("data.NAME", false, r#""name""#),
        ("data['naem'].first", false, r#""name""#),
        ("data.items|selectattr('prize')", false, r#""price""#),
        ("data.items|map(attribute='prize')|first", false, r#""price""#),
        ("data.items.length > 1", false, r#"a list has no field "length"; write |length"#),
        ("data.items.Count|default(0) > 1", false, "write |length"),
        ("data.name.size > 1", false, "a text has no field"),
        ("data.items.price > 1", false, "choose an item"),
        ("data.p == 12", false, "not equal to the number 12"),
        ("12 != data.p", true, "not equal to the number 12"),
        ("data.p in [11, 12]", false, "not equal to the number 12"),
        ("data.off == false", false, "boolean false"),
        ("data.off", true, "counts as true"),
        ("not data.off", false, "counts as true"),
        ("data.off and true", true, "counts as true"),
    ] {
        let evaluated = Condition::stored(text).evaluate(&data(DATA));
        assert_eq!((&evaluated.result, evaluated.warnings.len()), (&Ok(expected), 1), "{text}");
        assert!(evaluated.warnings[0].to_string().contains(warning), "{evaluated:?}");
    }
    assert_eq!(render("'Hi ' ~ data.nme", &data(DATA)).warnings.len(), 1);
}

#[test]
fn what_is_intended_does_not_warn() {
    for text in [
        "data.p|int * data.q == 36 and '0' * 3 ~ '-' * 2 and data.name + data.p and data.p ~ data.p",
        "data.items|map(attribute='price')|map('int')|max == 10 and ['b', 'a']|min == 'a'",
        "{'length': 2}.length == 2 and not data.length and not data.items[5] and data.items.price is undefined",
        "not data.discount and not data.line2 and not data.ix",
        "data.nme is not defined and data.nme.first is none and data.nme|default(1) and data.nme == none",
        "data.items|selectattr('prize', 'undefined') and data.items|map(attribute='prize', default=1)",
        "data.p in [12, '12'] and data.off == 'false'",
    ] {
        let evaluated = Condition::stored(text).evaluate(&data(DATA));
        assert_eq!((evaluated.result, evaluated.warnings), (Ok(true), vec![]), "{text}");
    }
}

#[test]
fn times_with_a_zone_are_ordered_as_times() {
    let values = data(r#"{"a":"2026-12-01T09:30:00+02:00","b":"2026-12-01T09:00:00Z","c":"2026-12-01T09:00:00.5Z"}"#);
    for text in [
        "data.a < data.b < data.c and not data.a > data.b",
        "data.a <= '2026-12-01T07:30:00Z' and data.a >= '2026-12-01T07:30:00Z'",
        "data.a > '2026-12-01' and data.a > '2026-12-01T09:00:00'",
        "[data.b, data.a]|min == data.a and [data.a, data.c, data.b]|max == data.c",
        "[data.c, data.b, data.a]|sort == [data.a, data.b, data.c]",
        "[{'t': data.a}, {'t': data.b}]|sort(attribute='t', reverse=true)|map(attribute='t') == [data.b, data.a]",
    ] {
        let evaluated = Condition::stored(text).evaluate(&values);
        assert_eq!((evaluated.result, evaluated.warnings), (Ok(true), vec![]), "{text}");
    }
}

#[test]
fn errors_say_what_to_write_instead() {
    for (text, hint) in [("${data.weight > 50}", "without ${ and }"), ("data.x == null", "write none")] {
        let error = Condition::new(text, &["data"]).unwrap_err().to_string();
        assert!(error.contains(hint), "{error}");
    }
}
