//! Which subschemas a schema has, and which parts of a value each of them may be applied to.

use std::collections::{HashMap, HashSet};

use api_common::nearest;
use error::{Error, Result};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use super::violation::{field_path, quoted};

/// Most different patterns in a schema. Each is compiled and kept.
const PATTERNS_MAX: usize = 100;
/// Most warnings about a schema.
const WARNINGS_MAX: usize = 10;
/// The keywords of all drafts, and the annotations of OpenAPI.
const KEYWORDS: &str = "$anchor $comment $defs $dynamicAnchor $id $recursiveAnchor $ref $schema $vocabulary additionalItems \
    additionalProperties allOf anyOf const contains contentEncoding contentMediaType contentSchema default definitions dependencies \
    dependentRequired dependentSchemas deprecated description else enum example examples exclusiveMaximum exclusiveMinimum format id \
    if items maxContains maxItems maxLength maxProperties maximum minContains minItems minLength minProperties minimum multipleOf \
    not oneOf pattern patternProperties prefixItems properties propertyNames readOnly required then title type unevaluatedItems \
    unevaluatedProperties uniqueItems writeOnly";

/// A position in [`Outline::subschemas`]. The whole schema has 0.
pub(super) type Index = usize;

#[derive(Debug, Default)]
pub(super) struct Subschema {
    /// Its JSON pointer.
    pub(super) pointer: String,
    /// Those that apply to the same value, such as the members of `allOf` and the target of `$ref`.
    pub(super) in_place: Vec<Index>,
    pub(super) properties: HashMap<String, Index>,
    /// Those that may apply to any property, to a property that is not in `properties`, and to the name of a property.
    pub(super) any_property: Vec<Index>,
    pub(super) other_property: Vec<Index>,
    pub(super) property_name: Vec<Index>,
    /// Those that apply to the item at the same position, and those that may apply to any item.
    pub(super) tuple: Vec<Index>,
    pub(super) any_item: Vec<Index>,
    /// The estimated states of its `pattern`, and of the keys of its `patternProperties`.
    pub(super) pattern_states: u64,
    pub(super) name_pattern_states: u64,
    /// The entries of its lists, such as `enum` and `required`.
    pub(super) entries: u64,
    /// It has `anyOf` or `oneOf`.
    pub(super) is_choice: bool,
    /// It has `unevaluatedProperties` or `unevaluatedItems`, which apply its other subschemas again.
    pub(super) repeats: bool,
}

#[derive(Debug, Default)]
pub(super) struct Outline {
    pub(super) subschemas: Vec<Subschema>,
    pub(super) warnings: Vec<String>,
}

impl Outline {
    /// Fails if the schema uses anything whose target this cannot tell. What is invalid otherwise is left to the validator.
    pub(super) fn read(root: &Value, id_keyword: &str, is_format: &dyn Fn(&str) -> bool) -> Result<Self> {
        let mut reader = Reader {
            root,
            id_keyword,
            is_format,
            keywords: KEYWORDS.split(' ').collect(),
            outline: Self::default(),
            references: Vec::new(),
            patterns: HashSet::new(),
        };
        reader.subschema(root, String::new())?;
        reader.finish()
    }
}

struct Reader<'a> {
    root: &'a Value,
    /// `$id`, or `id` in draft 4.
    id_keyword: &'a str,
    is_format: &'a dyn Fn(&str) -> bool,
    keywords: Vec<&'static str>,
    outline: Outline,
    /// Each `$ref`, with the subschema that has it.
    references: Vec<(Index, &'a Value)>,
    patterns: HashSet<&'a str>,
}

impl<'a> Reader<'a> {
    fn subschema(&mut self, schema: &'a Value, pointer: String) -> Result<Index> {
        let (index, mut own) = (self.outline.subschemas.len(), Subschema::default());
        self.outline.subschemas.push(Subschema::default());
        for (keyword, value) in schema.as_object().into_iter().flat_map(Map::iter) {
            let at = below(&pointer, keyword);
            self.check_keyword(keyword, value, &at, index == 0)?;
            own.is_choice |= matches!(keyword.as_str(), "anyOf" | "oneOf");
            own.repeats |= keyword.starts_with("unevaluated");
            match keyword.as_str() {
                "$ref" => self.references.push((index, value)),
                "allOf" | "anyOf" | "oneOf" => own.in_place.extend(self.list(value, &at)?),
                "not" | "if" | "then" | "else" => own.in_place.push(self.subschema(value, at)?),
                "dependentSchemas" | "dependencies" => own.in_place.extend(self.map(value, &at)?.into_values()),
                "properties" => own.properties = self.map(value, &at)?,
                "additionalProperties" | "unevaluatedProperties" => own.other_property.push(self.subschema(value, at)?),
                "propertyNames" => own.property_name.push(self.subschema(value, at)?),
                "patternProperties" => {
                    own.any_property.extend(self.map(value, &at)?.into_values());
                    for pattern in value.as_object().into_iter().flat_map(Map::keys) {
                        own.name_pattern_states = own.name_pattern_states.saturating_add(self.pattern(pattern));
                    }
                }
                "prefixItems" => own.tuple = self.list(value, &at)?,
                // The tuple of older drafts.
                "items" if value.is_array() => own.any_item.extend(self.list(value, &at)?),
                "items" | "additionalItems" | "unevaluatedItems" | "contains" => {
                    own.any_item.push(self.subschema(value, at)?)
                }
                "$defs" | "definitions" => drop(self.map(value, &at)?),
                "contentSchema" => _ = self.subschema(value, at)?,
                "pattern" => own.pattern_states = self.pattern(value.as_str().unwrap_or_default()),
                "enum" | "const" | "required" | "dependentRequired" => own.entries += super::units::size(value),
                _ => {}
            }
        }
        self.outline.subschemas[index] = Subschema { pointer, ..own };
        Ok(index)
    }

    fn list(&mut self, schemas: &'a Value, pointer: &str) -> Result<Vec<Index>> {
        let schemas = schemas.as_array().into_iter().flatten().enumerate();
        schemas.map(|(position, schema)| self.subschema(schema, format!("{pointer}/{position}"))).collect()
    }

    fn map(&mut self, schemas: &'a Value, pointer: &str) -> Result<HashMap<String, Index>> {
        let schemas = schemas.as_object().into_iter().flatten();
        schemas.map(|(name, schema)| Ok((name.clone(), self.subschema(schema, below(pointer, name))?))).collect()
    }

    fn pattern(&mut self, pattern: &'a str) -> u64 {
        self.patterns.insert(pattern);
        states(pattern)
    }

    fn check_keyword(&mut self, keyword: &str, value: &Value, pointer: &str, is_root: bool) -> Result<()> {
        let field = || format!("schema{}", field_path(self.root, pointer));
        if matches!(keyword, "$dynamicRef" | "$recursiveRef") {
            return Err(Error::invalid(field(), "it is not supported; use $ref"));
        }
        if !is_root && (keyword == self.id_keyword || keyword == "$schema") {
            return Err(Error::invalid(field(), "it is allowed only at the top of the schema"));
        }
        let doubt = match value.as_str() {
            Some(format) if keyword == "format" && !(self.is_format)(format) => {
                format!("{} is not a known format", quoted(value))
            }
            _ if self.keywords.contains(&keyword) || keyword.starts_with("x-") => return Ok(()),
            _ => match nearest(keyword, &self.keywords) {
                Some(meant) => format!("it is not a JSON Schema keyword; did you mean {meant:?}?"),
                None => "it is not a JSON Schema keyword".to_owned(),
            },
        };
        if self.outline.warnings.len() < WARNINGS_MAX {
            let warning = format!("{} checks nothing: {doubt}", field());
            self.outline.warnings.push(warning);
        }
        Ok(())
    }

    /// Resolves the references.
    fn finish(mut self) -> Result<Outline> {
        if self.patterns.len() > PATTERNS_MAX {
            let issue = format!("{} different patterns; at most {PATTERNS_MAX} are allowed", self.patterns.len());
            return Err(Error::invalid("schema", issue));
        }
        let subschemas = &mut self.outline.subschemas;
        let by_pointer: HashMap<String, Index> = subschemas.iter().map(|each| each.pointer.clone()).zip(0..).collect();
        for (index, reference) in self.references {
            let fragment = reference.as_str().and_then(|text| text.strip_prefix('#'));
            let target =
                fragment.and_then(|fragment| by_pointer.get(&*percent_decode_str(fragment).decode_utf8_lossy()));
            let Some(&target) = target else {
                let field = format!("schema{}.$ref", field_path(self.root, &subschemas[index].pointer));
                let expected = "a pointer to a subschema within this schema, such as \"#/$defs/address\"";
                return Err(Error::invalid(field, format!("{}; expected {expected}", quoted(reference))));
            };
            subschemas[index].in_place.push(target);
        }
        Ok(self.outline)
    }
}

fn below(pointer: &str, name: &str) -> String {
    format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"))
}

/// Roughly how many states a pattern has: a count such as `{1,50}` repeats the character or the group before it.
fn states(pattern: &str) -> u64 {
    let (mut characters, mut group_factor) = (pattern.len() as u64, 1_u64);
    for (at, _) in pattern.match_indices('{') {
        let counts = pattern[at + 1..].split('}').next().unwrap_or_default().split(',');
        let Some(count) = counts.filter_map(|count| count.trim().parse::<u64>().ok()).max() else {
            continue;
        };
        if pattern[..at].ends_with(')') {
            group_factor = group_factor.saturating_mul(count.max(1));
        } else {
            characters = characters.saturating_add(count);
        }
    }
    characters.saturating_mul(group_factor)
}
