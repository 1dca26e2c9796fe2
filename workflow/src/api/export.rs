//! `POST /workflows/export`: what is stored about a person.

use db::Transaction;
use error::{Error, Result};
use service::http::Json;
use uuid::Uuid;
use workflow_api::WorkflowId;
use workflow_api::privacy::{Export, ExportRequest, StepAttempts};

use super::app::{AppState, JsonResult, Owner};
use super::paging::unknown_cursor;
use super::workflows::{load, read_details};
use crate::engine::Engine;
use crate::engine::attempts::Calls;
use crate::model::keys::key;
use crate::store::privacy::{self, Person};

/// A page ends after this many workflows, or once they exceed this many bytes.
const WORKFLOWS_MAX: usize = 100;
const PAGE_BYTES: usize = 16 * 1024 * 1024;
/// Most events of a page. At their largest, they take [`PAGE_BYTES`].
const EVENTS_MAX: usize = 64;

/// The position after which a page starts.
#[derive(Debug)]
enum ExportCursor {
    Workflow(String),
    /// The name and id of an event. As text, they are a JSON array.
    Event(String, String),
}

impl ExportCursor {
    fn read(text: String) -> Result<Self> {
        if text.is_empty() || Uuid::try_parse(&text).is_ok() {
            return Ok(Self::Workflow(text));
        }
        match serde_json::from_str::<(String, String)>(&text) {
            Ok((name, id)) if !name.contains('\0') && !id.contains('\0') => Ok(Self::Event(name, id)),
            _ => Err(unknown_cursor(&text)),
        }
    }
}

pub(super) async fn export(app: AppState, Owner(owner): Owner, Json(body): Json<ExportRequest>) -> JsonResult<Export> {
    let data_subject = key("data_subject", &body.data_subject)?;
    let (person, after) = (Person { owner, data_subject }, ExportCursor::read(body.after.unwrap_or_default())?);
    app.read(move |engine, tx| page(engine, tx, &person, &after)).await.map(Json)
}

fn page(engine: &Engine, tx: &mut dyn Transaction, person: &Person, after: &ExportCursor) -> Result<Export> {
    let mut export = Export {
        data_subject: person.data_subject.clone(),
        workflows: Vec::new(),
        attempts: Vec::new(),
        events: Vec::new(),
        next: None,
    };
    let (person_workflows, after_event) = match after {
        ExportCursor::Workflow(id) => (privacy::person_workflows(tx, person, id, WORKFLOWS_MAX + 1)?, ("", "")),
        ExportCursor::Event(name, id) => (Vec::new(), (name.as_str(), id.as_str())),
    };
    let mut bytes = 0;
    for (number, found) in person_workflows.iter().enumerate() {
        if number == WORKFLOWS_MAX || bytes > PAGE_BYTES {
            export.next = Some(person_workflows[number - 1].id.to_string());
            return Ok(export);
        }
        let workflow = read_details(engine, tx, &person.owner, &found.id)?;
        let attempts = attempts(engine, tx, person, &found.id)?;
        bytes += serde_json::to_vec(&(&workflow, &attempts)).map_err(Error::internal)?.len();
        export.workflows.push(workflow);
        export.attempts.extend(attempts);
    }
    export.events = privacy::events(tx, &engine.vault, person, after_event, EVENTS_MAX + 1)?;
    if export.events.len() > EVENTS_MAX {
        export.events.truncate(EVENTS_MAX);
        let last = export.events.last();
        export.next = last.map(|last| serde_json::json!([last.event, last.id]).to_string());
    }
    Ok(export)
}

/// The attempts of those steps of a workflow that have any.
fn attempts(engine: &Engine, tx: &mut dyn Transaction, person: &Person, id: &WorkflowId) -> Result<Vec<StepAttempts>> {
    let (row, definition) = load(engine, tx, &person.owner, id)?;
    let calls = Calls { engine, row: &row, definition: &definition };
    let mut all = Vec::new();
    for (number, step) in definition.steps.iter().enumerate() {
        let attempts = calls.attempts(tx, number)?;
        all.extend((!attempts.is_empty()).then(|| StepAttempts {
            workflow_id: id.clone(),
            step: step.id.clone(),
            attempts,
        }));
    }
    Ok(all)
}
