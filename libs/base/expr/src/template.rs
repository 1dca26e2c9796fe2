//! JSON with `${…}` in its texts.

use std::collections::BTreeMap;

use text::shorten;

use crate::evaluate::Evaluator;
use crate::json::NESTING_MAX;
use crate::syntax::Node;
use crate::{Evaluated, Json, NoExpression, NoValue, Path, Read, Values};

/// Most characters of a text that an error shows.
const SHOWN_MAX: usize = 200;

/// JSON in whose texts `${…}` stands for the value of an expression. A text that is one `${…}` becomes the value itself, so
/// numbers stay numbers. Inside a longer text it becomes text.
#[derive(Debug)]
pub struct Template(Result<Part, NoExpression>);

#[derive(Debug)]
enum Part {
    Fixed(Json),
    Value(Node),
    Text(Vec<Piece>),
    List(Vec<Self>),
    Object(Vec<(String, Self)>),
}

#[derive(Debug)]
enum Piece {
    Plain(String),
    Value(Node),
}

/// Evaluates an expression, and returns the text that takes its place.
type Insert<'a> = &'a dyn Fn(&mut Evaluator<'_>, &Node) -> Result<String, NoValue>;

impl Template {
    /// Compiles a new template that may use `names`. Other names are rejected.
    ///
    /// # Errors
    /// [`NoExpression`], for the first invalid expression.
    pub fn from_json(json: &Json, names: &[&str]) -> Result<Self, NoExpression> {
        let template = Self(Ok(Part::new(json, 0)?));
        let expressions = template.expressions();
        expressions.iter().try_for_each(|node| node.check_names(names))?;
        Ok(template)
    }

    /// Like [`from_json`](Self::from_json).
    ///
    /// # Errors
    /// [`NoExpression`], for the first invalid expression.
    pub fn new(json: &serde_json::Value, names: &[&str]) -> Result<Self, NoExpression> {
        Self::from_json(&json.into(), names)
    }

    /// Loads a template that was accepted earlier, perhaps under other limits. If it has a [`defect`](Self::defect), each
    /// evaluation fails with that.
    #[must_use]
    pub fn stored(json: &Json) -> Self {
        Self(Part::new(json, 0))
    }

    /// Why a stored template can never be filled in.
    #[must_use]
    pub fn defect(&self) -> Option<&NoExpression> {
        self.0.as_ref().err()
    }

    /// The data that its expressions read, sorted and distinct.
    #[must_use]
    pub fn paths(&self) -> Vec<Path> {
        Path::read_by(self.expressions())
    }

    /// The data that [`render`](Self::render) relies on with these values.
    pub fn reads(&self, values: &Values) -> Evaluated<Vec<Read>> {
        Evaluator::run(values, |evaluator| evaluator.record_reads(|evaluator| self.0.as_ref()?.render(evaluator, 0)))
    }

    /// Fills in the values. It fails if an expression does, if all together need too much time, or if the inserted values exceed
    /// 1 MiB.
    pub fn render(&self, values: &Values) -> Evaluated<Json> {
        self.render_within(values, usize::MAX)
    }

    /// Like [`render`](Self::render), but it also fails if it needs more than `units`. Its [`work`](Evaluated::work) is then at least
    /// `units`.
    pub fn render_within(&self, values: &Values, units: usize) -> Evaluated<Json> {
        Evaluator::run_within(values, units, |evaluator| self.0.as_ref()?.render(evaluator, 0))
    }

    /// Fills in the values of a text. `insert` says how each of them is written. It fails like
    /// [`render`](Self::render), or if the template is not a string.
    pub fn render_text(&self, values: &Values, insert: impl Fn(&str) -> String) -> Evaluated<String> {
        self.render_with(values, &|evaluator, node| Ok(insert(&as_text(evaluator, node)?)))
    }

    /// Like [`render_text`](Self::render_text), for a URL. `insert` gets each value percent-encoded once, with or without `|urlencode`.
    pub fn render_url(&self, values: &Values, insert: impl Fn(&str) -> String) -> Evaluated<String> {
        self.render_with(values, &|evaluator, node| Ok(insert(&evaluator.url_insertion(node)?)))
    }

    fn render_with(&self, values: &Values, insert: Insert<'_>) -> Evaluated<String> {
        Evaluator::run(values, |evaluator| match self.0.as_ref()? {
            Part::Fixed(Json::String(text)) => Ok(text.clone()),
            Part::Value(node) => insert(evaluator, node),
            Part::Text(pieces) => join(pieces, evaluator, insert),
            _ => Err(NoValue("it is not a string".to_owned())),
        })
    }

    fn expressions(&self) -> Vec<&Node> {
        let mut nodes = Vec::new();
        if let Ok(part) = &self.0 {
            part.collect_expressions(&mut nodes);
        }
        nodes
    }
}

impl Part {
    /// Compiles a value that is inside `depth` arrays and objects.
    fn new(json: &Json, depth: usize) -> Result<Self, NoExpression> {
        Ok(match json {
            Json::String(text) => Self::of_text(text)?,
            Json::Array(_) | Json::Object(_) if depth == NESTING_MAX => {
                return Err(NoExpression(format!("it nests more than {NESTING_MAX} levels deep")));
            }
            Json::Array(items) => {
                let items = items.iter().map(|item| Self::new(item, depth + 1));
                Self::List(items.collect::<Result<_, _>>()?)
            }
            Json::Object(fields) => {
                let field = |(name, value): (&String, _)| Ok((name.clone(), Self::new(value, depth + 1)?));
                Self::Object(fields.iter().map(field).collect::<Result<_, _>>()?)
            }
            fixed => Self::Fixed(fixed.clone()),
        })
    }

    fn of_text(text: &str) -> Result<Self, NoExpression> {
        let unclosed = || NoExpression(format!("{:?} has a ${{ without its }}", shorten::to_chars(text, SHOWN_MAX)));
        let (mut pieces, mut rest) = (Vec::new(), text);
        while let Some((plain, begun)) = rest.split_once("${") {
            let end = expression_end(begun).ok_or_else(unclosed)?;
            if !plain.is_empty() {
                pieces.push(Piece::Plain(plain.to_owned()));
            }
            pieces.push(Piece::Value(Node::parse(&begun[..end])?));
            rest = &begun[end + 1..];
        }
        if !rest.is_empty() {
            pieces.push(Piece::Plain(rest.to_owned()));
        }
        Ok(match pieces.pop() {
            None => Self::Fixed(text.into()),
            Some(Piece::Value(only)) if pieces.is_empty() => Self::Value(only),
            Some(last) => {
                pieces.push(last);
                Self::Text(pieces)
            }
        })
    }

    fn collect_expressions<'a>(&'a self, nodes: &mut Vec<&'a Node>) {
        match self {
            Self::Fixed(_) => {}
            Self::Value(node) => nodes.push(node),
            Self::Text(pieces) => nodes.extend(pieces.iter().filter_map(|piece| match piece {
                Piece::Plain(_) => None,
                Piece::Value(node) => Some(node),
            })),
            Self::List(items) => items.iter().for_each(|item| item.collect_expressions(nodes)),
            Self::Object(fields) => fields.iter().for_each(|(_, value)| value.collect_expressions(nodes)),
        }
    }

    fn render(&self, evaluator: &mut Evaluator<'_>, depth: usize) -> Result<Json, NoValue> {
        Ok(match self {
            Self::Fixed(json) => json.clone(),
            Self::Value(node) => evaluator.insertion(node, depth)?,
            Self::Text(pieces) => join(pieces, evaluator, &as_text)?.into(),
            Self::List(items) => {
                let items = items.iter().map(|item| item.render(evaluator, depth + 1));
                Json::Array(items.collect::<Result<_, _>>()?)
            }
            Self::Object(fields) => {
                let mut rendered = BTreeMap::new();
                for (name, value) in fields {
                    rendered.insert(name.clone(), value.render(evaluator, depth + 1)?);
                }
                Json::Object(rendered)
            }
        })
    }
}

fn join(pieces: &[Piece], evaluator: &mut Evaluator<'_>, insert: Insert<'_>) -> Result<String, NoValue> {
    let mut text = String::new();
    for piece in pieces {
        match piece {
            Piece::Plain(plain) => text.push_str(plain),
            Piece::Value(node) => text.push_str(&insert(evaluator, node)?),
        }
    }
    Ok(text)
}

fn as_text(evaluator: &mut Evaluator<'_>, node: &Node) -> Result<String, NoValue> {
    evaluator.insertion(node, 0).map(Json::into_text)
}

/// The offset of the `}` that closes an expression, in the text after its `${`.
/// Braces in string literals and nested braces are skipped.
#[must_use]
pub fn expression_end(begun: &str) -> Option<usize> {
    let (mut depth, mut quote, mut is_escaped) = (0, None, false);
    for (at, letter) in begun.char_indices() {
        match (letter, quote) {
            _ if is_escaped => is_escaped = false,
            ('\\', Some(_)) => is_escaped = true,
            (_, Some(open)) if letter == open => quote = None,
            (_, Some(_)) => {}
            ('\'' | '"', None) => quote = Some(letter),
            ('{', None) => depth += 1,
            ('}', None) if depth == 0 => return Some(at),
            ('}', None) => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_keep_their_type_unless_they_are_part_of_a_text() {
        let values = Values::new(&json!({ "data": { "n": 5, "name": "Anna", "tags": ["a", 1.5], "none": null } }));
        for (template, filled) in [
            (json!("${data.n}"), json!(5)),
            (json!("${data.n} parcels for ${data.name}"), json!("5 parcels for Anna")),
            (json!("${data.missing.deeper}"), json!(null)),
            (json!("<${data.missing}${data.none}>"), json!("<>")),
            (json!("tags: ${data.tags}"), json!("tags: [\"a\",1.5]")),
            (json!(["${data.tags}", 7, "plain"]), json!([["a", 1.5], 7, "plain"])),
            (json!({ "a": { "b": "${data.n * 2}" } }), json!({ "a": { "b": 10 } })),
            (json!("${ {'}': data.n}['}'] }"), json!(5)),
            (json!("$5 and {x}"), json!("$5 and {x}")),
        ] {
            assert_eq!(
                Template::new(&template, &["data"]).unwrap().render(&values).result.unwrap(),
                filled,
                "{template}"
            );
        }
        let path = Template::new(&json!("deliveries/${data.name}"), &["data"]).unwrap();
        let path = path.render_text(&values, |text| text.to_uppercase()).result;
        assert_eq!(path, Ok("deliveries/ANNA".to_owned()));
        let broken = Template::new(&json!("${data.n / 0}"), &["data"]).unwrap();
        assert!(broken.render(&values).result.is_err());
        let long = Values::new(&json!({ "data": "x".repeat(200_000) }));
        let many = Template::new(&json!(vec!["${data}"; 10_000]), &["data"]).unwrap();
        assert!(many.render(&long).result.unwrap_err().to_string().contains("bytes"));
        let text = Template::new(&json!("${data}".repeat(10)), &["data"]).unwrap();
        assert!(text.render_text(&long, str::to_owned).result.unwrap_err().to_string().contains("bytes"));
        for (template, why) in [("${data.n", "without its"), ("${date.n}", "\"date\""), ("${}", "syntax")] {
            let error = Template::new(&json!([template]), &["data"]).unwrap_err().to_string();
            assert!(error.contains(why), "{template}: {error}");
        }
    }
}
