//! No expression and no data exhausts stack, memory or time, and large documents stay usable.

use serde_json::json;

use super::{capped, data, render};
use crate::{Condition, Json, LENGTH_MAX, Template, Values};

/// `open` and `close` around `middle`, `count` times.
fn nested(open: &str, middle: &str, close: &str, count: usize) -> String {
    format!("{}{middle}{}", open.repeat(count), close.repeat(count))
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn deep_expressions_are_rejected_and_the_deepest_accepted_ones_run() {
    capped(|| {
        let values = data(&nested("[", "1.10", "]", 128));
        for (open, close) in [
            ("", ".a"),
            ("", "[0]"),
            ("", "[:]"),
            ("", "()"),
            ("", "|list"),
            ("", "|batch(1)"),
            ("", "|map('map','map','map','batch',1)"),
            ("", " is none"),
            ("", " if 1"),
            ("-", ""),
            ("not ", ""),
            ("1 if 0 else ", ""),
            ("[", "]"),
            ("(", ",)"),
            ("{1:", "}"),
            ("data[", "]"),
            ("dict(a=", ")"),
            ("0 or 1 and 1<1+1~1*1**-1|d(", ")"),
            ("not not not ----(", ")"),
        ] {
            let text = |count| nested(open, "data", close, count);
            let longest = (LENGTH_MAX - 4) / (open.len() + close.len());
            let accepted = (1..=longest).take_while(|count| Condition::new(&text(*count), &["data"]).is_ok());
            let deepest = accepted.last().unwrap();
            assert!(deepest >= 15, "{open}data{close}: {deepest}");
            for wrapped in [text(deepest), format!("{} == data", text(deepest))] {
                drop(Condition::stored(&wrapped).evaluate(&values));
                drop(render(&wrapped, &values));
            }
            if longest > 128 {
                let error = Condition::new(&text(longest), &["data"]).unwrap_err();
                assert!(error.to_string().contains("levels deep"), "{open}{close}: {error}");
            }
        }
        assert_eq!(render(&nested("", "1", "+1", 2_047), &values).result, Ok(2_048.into()));
        assert_eq!(render(&nested("1==2 or ", "7", "", 500), &values).result, Ok(7.into()));
        assert!(Condition::new("data }} 1", &["data"]).is_err());
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn expressions_that_amplify_fail() {
    capped(|| {
        let values = data("1.10");
        let texts = "(['a' * 60000] * 100000)";
        let lists = "([[[0] * 1000] * 1000] * 1000)";
        let mut expressions = Vec::new();
        for big in [texts, lists] {
            expressions.extend(
                [
                    "X",
                    "X == X",
                    "X < X",
                    "X in [X]",
                    "X in 'a'",
                    "X in {1: 1}",
                    "X ~ ''",
                    "{X: 1}",
                    "{1: 1}[X]",
                    "X is eq(X)",
                    "X is startingwith('a')",
                    "'a' is endingwith(X)",
                    "[X]|select('in', [X])",
                    "X|join",
                    "[1, 2]|join(X)",
                    "X|string",
                    "X|upper",
                    "X|e",
                    "X|safe",
                    "X|pprint",
                    "X|tojson",
                    "X|tojson(8)",
                    "X|urlencode",
                    "debug(X)",
                    "X|sort",
                    "X|unique",
                    "X|max",
                    "X|groupby(0)",
                    "{'a': X}|dictsort",
                    "X|map('string')",
                    "'%s'|format(X)",
                    "'a'|replace('a', X)",
                    "X|sum(start=[])",
                    "dict(a=X)",
                    "namespace(a=X)",
                ]
                .map(|form| form.replace('X', big)),
            );
        }
        expressions.extend(
            [
                "'a' * 99999999",
                "[0] * 99999999",
                "(0,) * 99999999",
                "(range(100000) * 1000)[99999999]",
                "range(100000)|map('string')|map('list')|map('batch', 1024)",
                "range(100000)|map('round', -1)",
                "([[0]] * 1000)|map('batch', 100000, 0)",
                "([[0]] * 1000)|map('slice', 100000)",
                "[0]|batch(9999999999, 0)",
                "[0]|slice(9999999999)",
                "('a' * 5000000)|split('')",
                r"('\n' * 5000000)|lines",
                "('a' * 5000000)|list",
                "('a' * 60000)|replace('', 'b' * 60000)",
                "('a' * 1000000)|trim('b' * 1000000 ~ 'a')",
                r"('\n' * 60000)|indent(60000, true, true)",
                "('%(a)s' * 20000)|format(a='a' * 1000000)",
                "'%9999999999s'|format(1)",
                "([1e308] * 300000)|join",
                "range(100000)|join('a' * 60000)",
                "(['a'] * 100000)|sum(start='')",
                "([(0,)] * 100000)|sum(start=())",
                "(['z' * 3000000] + ['a'] * 50000)|max",
                "(['a' * 1000000] * 100000)|map(attribute=-1)",
                "(['a'] * 100000)|map(attribute='0.' * 100000 ~ '0')",
                "([{}] * 1000)|sort(attribute='a,' * 500000)",
                "([{}] * 5000)|groupby('a', default='a' * 3000000)",
                "range(100000)|select('in', range(100000))",
                "('a' * 60000)|zip(*['a' * 60000] * 200)",
                "{1: 1}|chain(*[{}] * 100000)",
                "'a'|map(*['map'] * 100000)",
                "([{'': data}] * 200000)|sort",
            ]
            .map(str::to_owned),
        );
        for expression in expressions {
            // Shows which one has killed the process.
            println!("{expression}");
            let error = render(&expression, &values).result.map(drop).unwrap_err();
            assert!(Condition::new(&expression, &["data"]).is_ok());
            let reasons = ["time or memory", "bytes", "levels deep"];
            assert!(reasons.iter().any(|reason| error.to_string().contains(reason)), "{error}");
        }
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn the_expressions_of_a_template_share_a_limit() {
    capped(|| {
        let expression = "${('a' * 5000000)|length}";
        let template = |count| Template::new(&json!(vec![expression; count]), &[]).unwrap();
        assert_eq!(template(2).render(&data("1")).result.unwrap(), json!([5_000_000, 5_000_000]));
        let error = template(10_000).render(&data("1")).result.unwrap_err();
        assert!(error.to_string().contains("time or memory"), "{error}");
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn deep_data_is_usable_or_fails_only_its_readers() {
    capped(|| {
        let text = nested(r#"{"a":["#, "1.10", "]}", 64);
        let values = data(&text);
        assert_eq!(render("data", &values).result.unwrap().to_string(), text);
        for expression in ["data == data", "[data, data]|sort|length == 2", "'1.10' in data|string"] {
            assert_eq!(render(expression, &values).result, Ok(true.into()), "{expression}");
        }
        drop(render("data|pprint", &values));
        let error = render("[data]", &values).result.unwrap_err();
        assert!(error.to_string().contains("128 levels"), "{error}");

        let deep = (0..300).fold(Json::Null, |inner, _| vec![inner].into());
        for deep in [Values::new(&deep), Values::from_json(&deep)] {
            let values = Values::object([("deep", deep), ("n", Values::new(&5))]);
            assert_eq!(render("n", &values).result, Ok(5.into()));
            let error = render("deep|string", &values).result.unwrap_err();
            assert!(error.to_string().contains("levels deep"), "{error}");
        }
        assert!(Template::from_json(&deep, &[]).is_err());
    });
}

#[test]
fn a_document_of_a_megabyte_is_usable() {
    let item = |n: usize| format!(r#"{{"id":{n},"sku":"SKU-{n:06}","price":2.50,"note":"{}"}}"#, "x".repeat(130));
    let text = format!("[{}]", (0..5_000).map(item).collect::<Vec<_>>().join(","));
    let values = data(&text);
    for (expression, expected) in [
        ("data|length", json!(5_000)),
        ("data|sum(attribute='price')", json!(12_500.0)),
        ("data|selectattr('id', 'ge', 4000)|map(attribute='sku')|map('lower')|list|length", json!(1_000)),
        ("(data|sort(attribute='sku', reverse=true)|first).id", json!(4_999)),
        ("data|groupby('price')|length", json!(1)),
        ("data|map(attribute='sku')|unique|join(',')|length", json!(54_999)),
        ("data == data and 4999 in data|map(attribute='id')", json!(true)),
    ] {
        assert_eq!(render(expression, &values).result, Ok(expected.into()), "{expression}");
    }
    assert_eq!(render("data", &values).result.unwrap().to_string().len(), text.len());
}

#[test]
fn an_argument_that_makes_minijinja_panic_is_an_error() {
    // The arithmetic overflows, which only builds with overflow checks notice.
    let evaluated = render("range(9223372036854775807, -9223372036854775807, -1)|first / 0", &data("1"));
    assert!(evaluated.result.unwrap_err().to_string().starts_with("invalid operation"));
}
