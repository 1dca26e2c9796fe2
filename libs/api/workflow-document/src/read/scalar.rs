//! The values of YAML's unquoted scalars. They follow YAML 1.2, except that no character of a number is lost.

use expr::Json;

/// What YAML 1.1 reads as booleans.
const OLD_BOOLEANS: [&str; 4] = ["yes", "no", "on", "off"];

pub(super) fn value(text: &str) -> Json {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Json::Null,
        "true" | "True" | "TRUE" => Json::Bool(true),
        "false" | "False" | "FALSE" => Json::Bool(false),
        _ => number(text).unwrap_or_else(|| text.into()),
    }
}

fn number(text: &str) -> Option<Json> {
    let (sign, digits) = text.split_at(usize::from(text.starts_with('-')));
    let zero = match digits.bytes().next()? {
        b'.' => "0",
        b'0'..=b'9' => "",
        _ => return None,
    };
    format!("{sign}{zero}{digits}").parse().ok()
}

/// Advice about a scalar that stays a text here, while other programs or people read it as a number or a boolean.
pub(super) fn advice(text: &str, is_field: bool) -> Option<&'static str> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let has_radix = |prefix: &str, radix: u32| {
        let rest = digits.strip_prefix(prefix);
        rest.is_some_and(|rest| u128::from_str_radix(rest, radix).is_ok())
    };
    let is_decimal = digits.starts_with(|first: char| first.is_ascii_digit())
        && digits.replace('_', "").replace(',', ".").parse::<f64>().is_ok();
    let is_special = [".inf", ".nan"].iter().any(|name| digits.eq_ignore_ascii_case(name));
    if is_decimal || is_special || has_radix("0x", 16) || has_radix("0o", 8) {
        return Some("put it in quotes, or write a number as in JSON");
    }
    // In a list, such as the options of a human task, these words are meant as text.
    let is_boolean = is_field && OLD_BOOLEANS.iter().any(|word| text.eq_ignore_ascii_case(word));
    is_boolean.then_some("put it in quotes, or write true or false")
}
