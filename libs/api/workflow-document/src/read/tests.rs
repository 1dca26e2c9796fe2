use super::*;

fn value(text: &str) -> String {
    read(text).unwrap().json.to_string()
}

#[test]
fn yaml_means_what_the_same_json_means() {
    for (yaml, json) in [
        (
            "a: 1.10\nb: 12345678901234567890123\nc: -.5\nd: 1e3",
            r#"{"a":1.10,"b":12345678901234567890123,"c":-0.5,"d":1e3}"#,
        ),
        (
            "a: [yes, 007, '1', !!str 2, ~, True, 2026-12-01, 06:30]",
            r#"{"a":["yes","007","1","2",null,true,"2026-12-01","06:30"]}"#,
        ),
        ("\u{FEFF}---\r\non: |\r\n  x\r\n  y\r\n1:\r\n...\r\n---\r\n", r#"{"1":null,"on":"x\ny\n"}"#),
        (
            "a: &a {x: 1, y: 1}\nb: &b {z: 2, x: 2}\nc: {y: 3, <<: [*a, *b]}",
            r#"{"a":{"x":1,"y":1},"b":{"x":2,"z":2},"c":{"x":1,"y":3,"z":2}}"#,
        ),
        ("{a: \"${x}\", b: [1, ], }", r#"{"a":"${x}","b":[1]}"#),
        ("a: GET b/${x.y}?n=${x.n}", r#"{"a":"GET b/${x.y}?n=${x.n}"}"#),
    ] {
        assert_eq!(value(yaml), json);
        assert_eq!(value(json), json);
    }
    assert!(read_yaml("{\"a\": 1, # one\n}").is_ok());
    let utf16: Vec<u8> = "\u{FEFF}a: ä".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(decode(&utf16).unwrap(), "a: ä");
}

#[test]
fn syntax_errors_have_a_position_and_a_hint() {
    let laughs: String = (1..30).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}, *a{0}]\n", n - 1)).collect();
    for (text, line, why) in [
        ("{\n \"ä\": 1,\n}", Some(2), "remove the comma"),
        ("{\"a\": 1,\n // note\n \"b\": 2}", Some(2), "no comments"),
        ("{'a': 1}", Some(1), "double quotes"),
        ("{\"a\":\n", None, "EOF"),
        ("a:\n\tb: 1", Some(2), "not tabs"),
        ("a: 1\nb: {c: ${input.n}}", Some(2), "in quotes"),
        ("a: 1\ncron: */5 * * * *", Some(2), "in quotes"),
        ("a: 1\nb: \"x\x1By\"", Some(2), "control character"),
        ("a: {\n  \"b\": \"c\"\n}", Some(3), "closing bracket"),
        ("a: 1\nb: [>c]", Some(2), "in quotes"),
        ("a: 1\nquestion: Weight: 5", Some(2), "in quotes"),
        ("a: 1\nb: {{ input.n }}", Some(2), "${…}"),
        ("a: 1\ncondition: !input.ok", Some(2), "\"not\""),
        ("a: 1\nb: 2\na: 3", Some(3), "twice, first in line 1"),
        ("a: 1\n---\nb: 2", Some(3), "second YAML document"),
        ("a: &a [*a]", Some(1), "own anchor"),
        ("a: {<<: 1}", Some(1), "needs an object"),
        ("a: 1\n\0b: 2", Some(2), "zero byte"),
        ("# nothing", Some(1), "empty"),
        (&format!("a0: &a0 x\n{laughs}"), None, "aliases expand"),
        (&"- ".repeat(10_000), Some(1), "128 levels"),
        (&format!("{}{}", "[".repeat(200), "]".repeat(200)), Some(1), "128 levels"),
        (&" ".repeat(TEXT_MAX + 1), Some(1), "bytes"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.message.contains(why), "{text:.40}: {error:?}");
        assert!(error.line.is_some() && (line.is_none() || error.line == line), "{text:.40}: {error:?}");
    }
}

#[test]
fn doubtful_notation_is_a_warning() {
    for (text, why) in [
        ("a:\n  b: 007", "a.b is read as the text \"007\""),
        ("a:\n  b: +39061234", "a.b is read as the text"),
        ("a:\n  b: {kg: 2,5}", "a.b has a field \"5\" without a value"),
        ("a:\n  b: {note: ring, then wait, c: 1}", "a text with a comma"),
        ("a:\n  b: 2,5", "a.b is read as the text"),
        ("a:\n\u{A0}\u{A0}b: 1", "no-break space"),
        ("a:\n  b:\u{A0}1", "no-break space"),
        ("a:\n  b: true\u{200B}", "invisible character (U+200B)"),
        ("a:\n  b: no", "true or false"),
        ("a:\n  b: Order #${input.n}", "begins a comment"),
        ("{\"a\": [{\"b\": 1,\n\"b\": 2}]}", "a[0].b appears twice"),
    ] {
        let positions = read(text).unwrap().positions;
        let [warning] = positions.warnings() else {
            panic!("{text}: {:?}", positions.warnings());
        };
        assert!(warning.message.contains(why) && warning.line == Some(2), "{warning:?}");
    }
    let plain = read("a: [yes, no] # 2 options\nb: '007'\nc: 5m\nd: 1.2.3\ne: {f: , 5 : null, g: [2,5]}\nh:").unwrap();
    assert_eq!(plain.positions.warnings(), []);
}

#[test]
fn a_false_space_is_named_where_it_breaks_the_syntax() {
    for (text, line, column) in [
        ("a: 1\nb:~2\nc: 3", 2, 3),
        ("a: 5~kg\nb:\n  - c: 1\n  ~ d: 2", 4, 3),
        ("a: 1\n~\nb: 2", 2, 1),
        ("a: 'x'~\nb: 2", 1, 7),
        ("a: >~\n  x", 1, 5),
        ("{\"a\": \"5~kg\",\n~\"b\": 1}", 2, 1),
    ] {
        for (space, name) in [("\u{A0}", "no-break space (U+00A0)"), ("\u{3000}", "U+3000")] {
            let error = read(&text.replace('~', space)).unwrap_err();
            assert!(error.message.contains(name), "{text}: {error:?}");
            assert_eq!((error.line, error.column), (Some(line), Some(column)), "{text}");
        }
    }
    let unrelated = read("a: 5\u{A0}kg\nb: c: d").unwrap_err();
    assert!(unrelated.message.contains("in quotes"), "{unrelated:?}");
    let meant = read("a: 5\u{A0}kg\nb: '\u{A0}'").unwrap();
    assert_eq!(meant.positions.warnings(), []);
}
