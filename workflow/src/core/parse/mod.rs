//! Reads and checks workflow documents as users write them.
//!
//! Nothing in a document is ignored in silence. What has no effect is rejected if the workflow would then do more than its author
//! meant, or fail to undo something; otherwise it is a warning. A stored document always loads: what would be rejected becomes a
//! warning, and an expression that does not compile fails its step.
//!
//! - `fields`: typed access to the fields of an object, with errors that name step and field
//! - `names`: which fields exist, and which misspellings are rejected
//! - `step`, `action`, `events`: the parts of a document
//! - `expressions`: compiles them, and checks what they read

mod action;
mod events;
mod expressions;
mod fields;
mod names;
mod step;
#[cfg(test)]
mod tests;

use expr::Json;
use requests::Refusal;
use requests::checks::{is_line, is_short};
use service::http::nearest;

use self::fields::{DAY_MS, Fields, Findings, quoted};
use self::names::StepType;
use super::document::{DOCUMENT_MAX, Definition, STEPS_MAX, Source};
use super::graph::{Cycle, Graph};
use super::size::check_size;

/// Longest description, in characters.
const DESCRIPTION_MAX: usize = 2_048;
/// Longest version, in characters.
const VERSION_MAX: usize = 50;
/// Longest id of a step, in bytes.
const STEP_ID_MAX: usize = 100;

/// What the parts of a document need to know about the whole.
struct Outline<'a> {
    ids: Vec<&'a str>,
    types: Vec<StepType>,
    depends_on: Vec<Vec<usize>>,
    graph: Graph,
    /// The names that expressions may use. The first is `result`, which exists only once a step has one.
    names: Vec<String>,
    timeout_ms: i64,
    /// Whether an event starts the workflow, and is its input.
    has_trigger: bool,
}

impl Definition {
    /// Reads a document that is to be stored as a definition, also one inside `{"workflow": …}`.
    ///
    /// # Errors
    /// [`Refusal::Invalid`]
    pub(crate) fn new(document: &Json) -> Result<Self, Refusal> {
        parse(document, Source::Definition)
    }

    /// Reads the document in a request to start a workflow.
    ///
    /// # Errors
    /// [`Refusal::Invalid`]
    pub(crate) fn inline(document: &Json) -> Result<Self, Refusal> {
        parse(document, Source::Inline)
    }

    /// Reads a document from the database.
    ///
    /// # Errors
    /// No release would have stored it.
    pub(crate) fn stored(document: &Json) -> Result<Self, Refusal> {
        parse(document, Source::Stored)
    }
}

fn parse(document: &Json, source: Source) -> Result<Definition, Refusal> {
    let findings = Findings::new(source);
    let wrapped = document.get("workflow");
    if source != Source::Stored {
        check_size("document", wrapped.unwrap_or(document), DOCUMENT_MAX)?;
    }
    let outer = Fields::root(document, &findings)?;
    let fields = match wrapped {
        Some(inner) => {
            names::check_wrapper(&outer)?;
            outer.nested("workflow", inner)?
        }
        None => outer,
    };
    names::check_document(&fields, wrapped.is_some())?;
    let label = fields.string("name")?;
    let id = fields.string("id")?.or(label);
    let id = fields.name("id", id.ok_or_else(|| fields.missing("id", "a name"))?)?;
    let version = match fields.get("version") {
        None => "1".to_owned(),
        Some(Json::String(version)) if is_line(version, VERSION_MAX) => version.clone(),
        Some(Json::Number(number)) if is_line(number.as_str(), VERSION_MAX) => number.to_string(),
        Some(other) => return Err(fields.unexpected("version", other, "a text such as 1.0")),
    };
    if !is_short(fields.string("description")?.unwrap_or_default(), DESCRIPTION_MAX) {
        return Err(fields.invalid("description", format!("it has more than {DESCRIPTION_MAX} characters")));
    }
    let step_fields = step_fields(&fields)?;
    let outline = Outline::new(&fields, &step_fields)?;
    let steps = step_fields.iter().enumerate();
    let steps = steps.map(|(number, fields)| step::parse(fields, &outline, number));
    let steps = steps.collect::<Result<_, _>>()?;
    let trigger = fields.object("trigger")?.map(|trigger| events::trigger(&trigger));
    let trigger = trigger.transpose()?;
    if trigger.is_some() && source == Source::Inline {
        fields.warn(
            "trigger",
            "has no effect unless the document is stored with POST /workflow-definitions",
        );
    }
    Ok(Definition {
        id,
        version,
        timeout_ms: outline.timeout_ms,
        steps,
        sorted: outline.graph.sorted,
        trigger,
        warnings: findings.warnings(),
        source,
    })
}

/// The fields of each step. Its id is valid and unique.
fn step_fields<'a>(document: &Fields<'a>) -> Result<Vec<Fields<'a>>, Refusal> {
    let items = match document.get("steps") {
        Some(Json::Array(items)) => items,
        Some(other) => return Err(document.unexpected("steps", other, "a list of steps")),
        None => return Err(document.missing("steps", "a list of steps")),
    };
    if !(1..=STEPS_MAX).contains(&items.len()) {
        return Err(document.invalid("steps", format!("{} steps; expected 1 to {STEPS_MAX}", items.len())));
    }
    let mut steps: Vec<Fields<'a>> = Vec::with_capacity(items.len());
    for (number, item) in items.iter().enumerate() {
        let mut step = document.nested(&format!("steps[{number}]"), item)?;
        let expected = format!("1 to {STEP_ID_MAX} letters, digits and _");
        let id = step.required("id", &expected)?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        if id.is_empty() || id.len() > STEP_ID_MAX || !id.bytes().all(is_plain) {
            return Err(step.invalid("id", format!("{}; expected {expected}", quoted(id))));
        }
        if steps.iter().any(|other| other.step == Some(id)) {
            return Err(step.invalid("id", format!("{id:?} is there twice")));
        }
        step.step = Some(id);
        steps.push(step);
    }
    Ok(steps)
}

impl<'a> Outline<'a> {
    fn new(document: &Fields<'a>, steps: &[Fields<'a>]) -> Result<Self, Refusal> {
        let ids: Vec<&str> = steps.iter().filter_map(|step| step.step).collect();
        let (mut types, mut depends_on) = (Vec::new(), Vec::new());
        for step in steps {
            let step_type = step.choice("type", &StepType::ALL.map(|known| (known.name(), known)))?;
            names::check_step(step, step_type)?;
            types.push(step_type);
            depends_on.push(dependencies(step, &ids)?);
        }
        let graph = Graph::new(&depends_on)
            .map_err(|Cycle(step)| steps[step].invalid("depends_on", format!("{:?} waits for itself", ids[step])))?;
        let names = ["result", "input", "workflow"].map(str::to_owned).into_iter();
        Ok(Self {
            names: names.chain(ids.iter().map(|id| format!("steps.{id}"))).collect(),
            ids,
            types,
            depends_on,
            graph,
            timeout_ms: document.duration("timeout")?.unwrap_or(30 * DAY_MS),
            has_trigger: document.get("trigger").is_some(),
        })
    }
}

/// The indexes of the steps that a step depends on.
fn dependencies(step: &Fields<'_>, ids: &[&str]) -> Result<Vec<usize>, Refusal> {
    let mut parents = Vec::new();
    for name in step.strings("depends_on", "a list of step ids")?.unwrap_or_default() {
        let Some(parent) = ids.iter().position(|id| *id == name) else {
            let issue = format!("there is no step {}{}", quoted(name), suggestion(name, ids));
            return Err(step.invalid("depends_on", issue));
        };
        if !parents.contains(&parent) {
            parents.push(parent);
        }
    }
    Ok(parents)
}

/// The end of a message that names the known name nearest to `name`. Empty if none is near.
fn suggestion(name: &str, known: &[&str]) -> String {
    nearest(name, known).map_or_else(String::new, |near| format!("; did you mean {near:?}?"))
}
