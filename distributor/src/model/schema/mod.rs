//! Tenants' JSON Schemas, which the crate `jsonschema` checks payloads against.
//!
//! That crate cannot be interrupted, and a small schema can ask for exponential work. So `outline` reads which subschemas apply
//! where, and `work` uses that to bound the time and the stack of a check before it begins. `violation` words the errors.

mod adapt;
mod outline;
mod units;
mod violation;
mod work;

use api_common::checks::check_json;
use error::{Error, Result};
use jsonschema::{Draft, PatternOptions, Validator};
use serde_json::Value;

use self::outline::Outline;
pub(crate) use self::work::Budget;
use self::work::TooMuch;

/// Longest schema, in bytes.
const SCHEMA_MAX: usize = 64 * 1024;
/// Most memory of a compiled pattern, in bytes.
const PATTERN_MAX: usize = 2 * 1024 * 1024;
/// An error of `anyOf` or `oneOf` holds all errors of all alternatives, so it is only built if they are at most this much work.
const EXPLAINED_MAX: u64 = 100_000;

/// Where a schema comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Request,
    Database,
}

#[derive(Debug)]
pub(crate) struct Schema {
    validator: Validator,
    outline: Outline,
}

impl Schema {
    /// Fails, with a field below `schema`, if the schema is invalid, refers to anything outside itself, or cannot be bounded.
    pub(crate) fn compile(schema: &Value, origin: Origin) -> Result<Self> {
        check_json("schema", schema, SCHEMA_MAX)?;
        let draft = Draft::Draft202012.detect(schema);
        if draft == Draft::Unknown {
            let expected =
                "the URL of draft 4, 6, 7, 2019-09 or 2020-12, such as https://json-schema.org/draft/2020-12/schema";
            let issue = format!("{}; expected {expected}", violation::quoted(&schema["$schema"]));
            return Err(Error::invalid("schema.$schema", issue));
        }
        let options = jsonschema::options()
            .offline()
            .should_validate_formats(true)
            // This engine never backtracks.
            .with_pattern_options(PatternOptions::regex().size_limit(PATTERN_MAX));
        let outline = Outline::read(schema, draft.id_keyword(), &|format| options.is_known_format(draft, format))?;
        work::check_references(&outline)?;
        let mut adapted = schema.clone();
        adapt::each(&mut adapted, &outline, adapt::escape_brackets);
        let mut validator = options.build(&adapted);
        if validator.is_err() && origin == Origin::Database {
            // A stored schema can have an invalid pattern in such an `if`, where it has never checked anything.
            adapt::each(&mut adapted, &outline, adapt::remove_lone_if);
            validator = options.build(&adapted);
        }
        let validator = validator.map_err(|error| violation::of_schema(&adapted, &error))?;
        Ok(Self { validator, outline })
    }

    /// The parts of the schema that check nothing.
    pub(crate) fn warnings(&self) -> &[String] {
        &self.outline.warnings
    }

    /// Checks the JSON in `field` as a payload of the data type `name`.
    pub(crate) fn check(&self, name: &str, field: &str, payload: &str, budget: &mut Budget) -> Result<()> {
        let schema = format!("the schema of the data type {name:?}");
        let unchecked = |why: &str| Error::invalid(field, format!("it cannot be checked against {schema}: {why}"));
        let payload: Value = serde_json::from_str(payload).map_err(|error| unchecked(&error.to_string()))?;
        let largest_choice = budget.spend(&self.outline, &payload).map_err(|excess| match excess {
            TooMuch::Work => unchecked("that takes too much work; send less in one request, or simplify the schema"),
            TooMuch::Depth => unchecked("it is nested too deeply for this schema"),
        })?;
        if self.validator.is_valid(&payload) {
            return Ok(());
        }
        let error = (largest_choice <= EXPLAINED_MAX).then(|| self.validator.validate(&payload).err());
        let (path, issue) = match error.flatten() {
            Some(error) => violation::describe(&payload, &error),
            None => (String::new(), "it is invalid, and too large to say where; send a part of it".to_owned()),
        };
        Err(Error::invalid(format!("{field}{path}"), format!("{issue}, by {schema}")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::*;

    fn check(schema: &Value, payload: &Value) -> Result<()> {
        Schema::compile(schema, Origin::Request)?.check("t", "payload", &payload.to_string(), &mut Budget::of_request())
    }

    /// `$defs` in which each of `count` definitions is made from a reference to the next.
    fn chain(count: usize, link: impl Fn(Value) -> Value) -> Value {
        let next = |n: usize| json!({ "$ref": format!("#/$defs/{}", n + 1) });
        let mut definitions: Map<_, _> = (0..count).map(|n| (n.to_string(), link(next(n)))).collect();
        definitions.insert(count.to_string(), json!({ "type": "string" }));
        json!({ "$ref": "#/$defs/0", "$defs": definitions })
    }

    fn nested(depth: usize, leaf: Value) -> Value {
        (0..depth).fold(leaf, |inner, _| json!([inner]))
    }

    #[test]
    fn a_bracket_at_the_start_of_a_class_is_a_character() {
        for (pattern, matching, other) in [
            (r"^\[[^]]*\]$", "[ab]", "[a]b]"),
            ("^[]{}]+[^]]$", "]{a", "]{]"),
            ("^[^]+[0-9]$", "]\n1", "1"),
            (r"^\[]]$", "[]]", "]"),
        ] {
            let of_value = json!({ "items": { "pattern": pattern } });
            let of_name = json!({ "patternProperties": { pattern: true }, "additionalProperties": false });
            for (text, is_valid) in [(matching, true), (other, false)] {
                assert_eq!(check(&of_value, &json!([text])).is_ok(), is_valid, "{pattern} {text}");
                assert_eq!(check(&of_name, &json!({ text: 1 })).is_ok(), is_valid, "{pattern} {text}");
            }
        }
    }

    #[test]
    fn a_stored_schema_works_with_an_invalid_pattern_that_checks_nothing() {
        let schema = json!({
            "items": { "if": { "pattern": "(?=a)" }, "maxLength": 1 },
            "if": { "type": "array" },
            "else": false,
        });
        assert_eq!(Schema::compile(&schema, Origin::Request).unwrap_err().field(), Some("schema.items.if.pattern"));
        let stored = Schema::compile(&schema, Origin::Database).unwrap();
        let is_valid = |payload| stored.check("t", "payload", payload, &mut Budget::of_request()).is_ok();
        assert_eq!([r#"["a"]"#, r#"["ab"]"#, "1"].map(is_valid), [true, false, false]);
    }

    #[test]
    fn schemas_that_reach_outside_or_never_end_are_rejected() {
        for (schema, field, why) in [
            (json!({ "$ref": "https://schemas.invalid/a.json" }), "schema.$ref", "within this schema"),
            (json!({ "items": { "$ref": "other.json" } }), "schema.items.$ref", "within this schema"),
            (json!({ "$ref": "#/const", "const": {} }), "schema.$ref", "within this schema"),
            (json!({ "$schema": "https://schemas.invalid/meta" }), "schema.$schema", "draft"),
            (json!({ "$dynamicRef": "#a" }), "schema.$dynamicRef", "$ref"),
            (json!({ "not": { "$id": "urn:a" } }), "schema.not.$id", "top"),
            (json!({ "$ref": "#" }), "schema", "cycle"),
            (json!({ "items": { "anyOf": [{ "$ref": "#/items" }] } }), "schema.items", "cycle"),
            (chain(1_000, |next| next), "schema", "cycle"),
            (chain(40, |next| json!({ "allOf": [next, next] })), "schema", "too many"),
            (json!({ "pattern": "(?=a)b" }), "schema.pattern", "look-around"),
            (json!({ "pattern": "((a{999}){999}){999}" }), "schema.pattern", "too large"),
            (json!({ "properties": { "a": { "type": "text" } } }), "schema.properties.a.type", "\"text\""),
            (json!({ "title": "x".repeat(SCHEMA_MAX) }), "schema", "bytes"),
        ] {
            let error = Schema::compile(&schema, Origin::Request).unwrap_err();
            assert!(error.field() == Some(field) && error.issue().contains(why), "{error}");
        }
    }

    #[test]
    fn recursion_is_checked_as_deep_as_json_goes_unless_the_work_explodes() {
        let tree = json!({ "type": "array", "items": { "$ref": "#" } });
        check(&tree, &nested(126, json!([]))).unwrap();
        let error = check(&tree, &nested(126, json!(1))).unwrap_err();
        assert_eq!(error.field().unwrap(), format!("payload{}", "[0]".repeat(126)));
        assert!(check(&tree, &nested(200, json!([]))).unwrap_err().issue().contains("cannot be checked"));

        let branch = json!({ "items": { "$ref": "#" }, "minItems": 2 });
        let error = check(&json!({ "anyOf": [branch, branch] }), &nested(60, json!([]))).unwrap_err();
        assert!(error.issue().contains("too much work"), "{error}");
        let longest = chain(140, |next| json!({ "anyOf": [next] }));
        assert!(check(&longest, &json!(1)).unwrap_err().issue().contains("string"));
        let blowup = json!({ "pattern": "[ab]*a[ab]{900}c" });
        assert!(check(&blowup, &json!("ab".repeat(500_000))).unwrap_err().issue().contains("too much work"));
    }

    #[test]
    fn an_ordinary_payload_of_the_largest_size_is_within_the_budget() {
        let item = json!({ "type": "object", "additionalProperties": false, "properties": {
            "sku": { "type": "string", "pattern": "^[A-Z]-\\d{1,6}$" }, "note": { "pattern": "^.{1,255}$" },
            "price": { "anyOf": [{ "type": "number", "multipleOf": 0.5 }, { "type": "null" }] } } });
        let schema = json!({ "properties": { "items": { "items": { "$ref": "#/$defs/a%20b~1c" } } }, "$defs": { "a b/c": item } });
        let mut items = vec![json!({ "sku": "A-1042", "note": "by the gate", "price": 12.5 }); 20_000];
        check(&schema, &json!({ "items": items })).unwrap();
        items[19_999]["price"] = json!("12");
        let error = check(&schema, &json!({ "items": items })).unwrap_err();
        assert_eq!(error.field(), Some("payload.items[19999].price"));
        assert!(error.issue().contains(r#""12" is not of type "number""#), "{error}");
    }
}
