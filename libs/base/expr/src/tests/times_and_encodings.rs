//! `now()`, arithmetic with times, `tojson` and `urlencode`.

use super::{data, render};
use crate::{Condition, NOW, Template};

/// 2025-11-21T05:59:25.250Z
const UNIX_MS: i64 = 1_763_704_765_250;

#[test]
fn times_move_by_durations_and_differ_by_seconds() {
    let values = data(r#"{"due":"2025-11-21T08:00:00+01:00","wait":1.50}"#).at(UNIX_MS);
    for (expression, expected) in [
        ("now()", r#""2025-11-21T05:59:25.25Z""#),
        ("now()[:10]", r#""2025-11-21""#),
        ("data.due + '1h30m'", r#""2025-11-21T08:30:00Z""#),
        ("'P1D' + data.due", r#""2025-11-22T07:00:00Z""#),
        ("data.due - 'PT5M' + 60", r#""2025-11-21T06:56:00Z""#),
        ("data.due + data.wait + 0.1", r#""2025-11-21T07:00:01.6Z""#),
        ("data.due - now()", "3634.75"),
        ("now() - (now() + '1h')", "-3600"),
        ("now() < data.due and data.due - now() > '1h'|seconds", "true"),
        ("'9999-12-31T00:00:00Z' + '1h'", r#""9999-12-31T01:00:00Z""#),
        ("'9999-12-31T23:59:59Z'|seconds", "253402300799"),
        ("'9999-12-31T23:00:00Z' < '9999-12-31T23:30:00+02:00'", "false"),
        ("data.due|seconds", "1763708400"),
        ("data.due + ' sharp'", r#""2025-11-21T08:00:00+01:00 sharp""#),
    ] {
        let rendered = render(expression, &values.with("result", &1));
        assert_eq!(rendered.warnings, [], "{expression}");
        assert_eq!(rendered.result.unwrap().to_string(), expected, "{expression}");
    }
    for (expression, why) in [
        ("now() + 'P1M'", "no fixed length"),
        ("now() - 'soon'", "\"soon\": expected seconds"),
        ("now() + data.missing", "expected seconds"),
        ("now() + 1e300", "out of range"),
        ("now() + '3000000d'", "out of range"),
        ("now() - '3000000d'", "out of range"),
        ("'9999-12-31T23:59:59Z' + 1", "out of range"),
        ("[1]|seconds", "expected seconds"),
    ] {
        let error = render(expression, &values).result.unwrap_err().to_string();
        assert!(error.contains(why), "{expression}: {error}");
    }
    for expression in ["now() + '60'", "now() + '1h30'"] {
        assert!(render(expression, &values).warnings[0].to_string().contains("as text"));
    }
}

#[test]
fn now_exists_only_where_a_time_is_given() {
    assert!(Condition::new("now() > data", &["data", NOW]).unwrap().paths().len() == 1);
    for (text, names, why) in [
        ("1 < [now()]", &["data"][..], "there is no \"now()\"; expected data"),
        ("now > data", &["data", NOW], "there is no \"now\"; expected data, now()"),
        ("now('UTC')", &[NOW], "takes no arguments"),
    ] {
        let error = Condition::new(text, names).unwrap_err().to_string();
        assert!(error.contains(why), "{text}: {error}");
    }
    let error = render("now()", &data("1")).result.unwrap_err();
    assert!(error.to_string().contains("not available"), "{error}");
}

#[test]
fn tojson_and_urlencode_keep_every_digit() {
    let values = data(r#"{"n":12345678901234567890123456789012345678901,"p":1.10,"q":"a/b <ä>&\"","z":null}"#);
    for (expression, expected) in [
        ("data|tojson", r#"{"n":12345678901234567890123456789012345678901,"p":1.10,"q":"a/b <ä>&\"","z":null}"#),
        ("data.missing|tojson", "null"),
        ("[data.p]|tojson(indent=1)", "[\n 1.10\n]"),
        ("[1, 'a']|map('tojson')|join(' ')", "1 \"a\""),
        ("data.q|urlencode", "a%2Fb%20%3C%C3%A4%3E%26%22"),
        ("{'a b': data.p, 'l': [1], 'z': data.z}|urlencode", "a%20b=1.10&l=%5B1%5D"),
    ] {
        assert!(Condition::new(expression, &["data"]).is_ok(), "{expression}");
        assert_eq!(render(expression, &values).result.unwrap(), expected, "{expression}");
    }
    for expression in ["1|tojson(9)", "1|tojson(1, 2)", "1|tojson(pretty=true)", "1|urlencode(1)"] {
        assert!(render(expression, &values).result.is_err(), "{expression}");
    }
}

#[test]
fn a_value_in_a_url_is_encoded_once() {
    let values = data(r#""a/b 5%""#);
    let url = |text: &str| Template::stored(&text.into()).render_url(&values, str::to_owned).result;
    for (text, expected) in [
        ("x/${data}/${data|urlencode}", "x/a%2Fb%205%25/a%2Fb%205%25"),
        ("${'n-' ~ data|urlencode}", "n-a%2Fb%205%25"),
        ("${[data, '?']|map('urlencode')|join('-')}", "a%2Fb%205%25-%3F"),
        ("x?${ {'q': data, 'n': 1}|urlencode }", "x?n=1&q=a%2Fb%205%25"),
        ("x?next=${('y?q=' ~ ' '|urlencode)|urlencode}", "x?next=y%3Fq%3D%2520"),
    ] {
        assert_eq!(url(text).as_deref(), Ok(expected), "{text}");
    }
    assert!(url("x${'?' ~ {'q': 1}|urlencode}").is_err());
}
