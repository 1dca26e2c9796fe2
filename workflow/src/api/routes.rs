//! The route table. `docs/workflow-openapi.json` is derived from it: `UPDATE_GOLDEN=1 cargo test -p workflow openapi`.

use std::sync::Arc;

use distributor_api::destination::DestinationWithSecret;
use service::auth::Right::{Admin, ChangeOwn, Operate, Public, View};
use service::http::openapi::SERVICE_TAG;
use service::http::route::{self, Route, delete, get, post, put};
use service::http::{Effect, Routes};
use workflow_api::document::Document;
use workflow_api::workflows::{Cancellation, IdempotencyKey, StartBody, Started};

use super::app::App;
use super::{
    approvals, bulk, callbacks, definitions, deletion, events, export, items, manual_actions, services, statistics,
    steps, validation, webhooks, workflows,
};

const OPENAPI: &str = include_str!("../../../docs/workflow-openapi.json");
const SCHEMA: &str = include_str!("../../../docs/workflow.schema.json");
const TAKES_YAML: &str = "The body may also be YAML.";

type Table = Routes<Arc<App>>;

pub(crate) fn routes() -> Table {
    let through_lb = route::document("/workflows/openapi.json", OPENAPI).doc("getOpenapiThroughLb", "This document");
    let api = workflow_routes()
        .merge(definition_routes())
        .merge(service_routes())
        .merge(unprefixed_routes(
            "Served only on the service's own port. Through lb, use the same path below `/api/v1/workflows`.",
        ))
        .nest(
            "/workflows",
            unprefixed_routes("Served through lb and on the service's own port.").id_suffix("ThroughLb"),
        )
        .group(SERVICE_TAG, [through_lb]);
    Routes::new()
        .group(SERVICE_TAG, [route::health("/health"), route::document("/openapi.json", OPENAPI)])
        .nest("/api/v1", api)
}

fn workflow_routes() -> Table {
    let with_key = |route: Route<_>| {
        let description = "The same key again gets 200 and the same workflow; with another body, 422";
        route.header::<IdempotencyKey>("Idempotency-Key", description)
    };
    let of_workflow = |route: Route<_>| route.example("id", "01a1fcdb-cf0a-747f-8ff7-325d53dafb5d").errors(&[404]);
    let of_step = |route| of_workflow(route).example("step", "order").errors(&[409]);
    let routes = [
        get("/workflows", View, workflows::list).doc("listWorkflows", "List workflows, newest first"),
        with_key(post("/workflows", Operate, workflows::start))
            .doc("startWorkflow", "Start a workflow")
            .request::<StartBody>()
            .description(TAKES_YAML)
            .response::<Started>(201, "Started")
            .returns(200, "It was started before under this key, or this is a dry run")
            .errors(&[404, 422]),
        post("/workflows/validate", View, validation::validate)
            .effect(Effect::Read)
            .doc("validateWorkflow", "Find all mistakes in a document and its input")
            .description(TAKES_YAML)
            .request::<StartBody>(),
        route::document("/workflows/schema.json", SCHEMA)
            .doc("getWorkflowSchema", "Get the JSON Schema of documents, for editors")
            .response::<serde_json::Map<String, serde_json::Value>>(200, "JSON Schema, draft 7"),
        of_workflow(get("/workflows/{id}", View, workflows::details))
            .doc("getWorkflow", "Get a workflow with its document, input and log"),
        of_workflow(delete("/workflows/{id}", Admin, deletion::delete))
            .doc("deleteWorkflow", "Delete a workflow that has ended, with its items and child workflows")
            .errors(&[409]),
        of_workflow(get("/workflows/{id}/status", View, workflows::status))
            .doc("getStatus", "Get a workflow's progress"),
        of_workflow(post("/workflows/{id}/cancel", Operate, manual_actions::cancel))
            .doc("cancelWorkflow", "Cancel a workflow and undo what it did")
            .request::<Cancellation>()
            .optional_body()
            .errors(&[409, 413]),
        of_workflow(post("/workflows/{id}/retry", Operate, manual_actions::retry))
            .doc("retryWorkflow", "Run failed and undone steps again")
            .errors(&[409]),
        of_workflow(get("/workflows/{id}/steps/{step}", View, steps::details))
            .doc("getStep", "Get a step with its request, responses and attempts")
            .example("step", "order"),
        of_step(post("/workflows/{id}/steps/{step}/retry", Operate, manual_actions::retry_step))
            .doc("retryStep", "Retry a step that needs a decision"),
        of_step(post("/workflows/{id}/steps/{step}/skip", Operate, manual_actions::skip_step))
            .doc("skipStep", "Skip a step that needs a decision"),
        of_step(post("/workflows/{id}/steps/{step}/decide", ChangeOwn, manual_actions::decide))
            .doc("decide", "Decide a human task"),
        get("/workflows/approvals", View, approvals::list)
            .doc("listApprovals", "List the human tasks that wait, oldest first"),
        post("/workflows/export", Admin, export::export)
            .effect(Effect::Read)
            .doc("exportPerson", "Export what is stored about a person"),
        post("/workflows/erase", Admin, deletion::erase)
            .effect(Effect::Bulk)
            .doc("erasePerson", "Erase what is stored about a person"),
        of_workflow(get("/workflows/{id}/steps/{step}/items", View, items::list))
            .example("step", "parcels")
            .doc("listItems", "List the items of a for_each"),
        get("/workflows/slow", View, statistics::slow)
            .doc("listSlow", "List workflows that have run for longer than 95 % of recent runs"),
        with_key(post("/workflows/bulk/start", Operate, bulk::start)).doc("startMany", "Start many workflows"),
        post("/workflows/bulk/status", View, bulk::status)
            .effect(Effect::Read)
            .doc("getManyStatuses", "Get the progress of many workflows"),
        post("/workflows/bulk/cancel", Operate, bulk::cancel)
            .effect(Effect::Bulk)
            .doc("cancelMany", "Cancel many workflows"),
        post("/events", Operate, events::receive).effect(Effect::Send).doc("sendEvent", "Send an event to workflows"),
    ];
    Routes::new().group("workflows", routes)
}

fn definition_routes() -> Table {
    let routes = [
        get("/workflow-definitions", View, definitions::list)
            .doc("listDefinitions", "List all versions, without documents"),
        post("/workflow-definitions", Admin, definitions::add)
            .doc("addDefinition", "Add a version of a workflow")
            .request::<Document>()
            .returns(201, "Added")
            .description(TAKES_YAML)
            .returns(200, "It existed already, it has replaced a draft, or this is a dry run")
            .errors(&[409]),
        get("/workflow-definitions/{id}", View, definitions::versions)
            .doc("getDefinition", "List the versions of a workflow with their documents, newest first")
            .example("id", "two-legs")
            .errors(&[404]),
        get("/workflow-definitions/{id}/triggers", View, definitions::triggers)
            .doc("listTriggers", "List the latest events and ticks of a definition, with their outcome")
            .example("id", "two-legs")
            .errors(&[404]),
        put("/workflow-definitions/{id}/{version}", Admin, definitions::set_status)
            .doc("setDefinitionStatus", "Change the status of a version")
            .example("id", "two-legs")
            .example("version", "1")
            .errors(&[404]),
        delete("/workflow-definitions/{id}/{version}", Admin, definitions::remove)
            .doc("removeDefinition", "Delete a version; its workflows go on")
            .example("id", "two-legs")
            .example("version", "1")
            .errors(&[404, 409]),
    ];
    Routes::new().group("definitions", routes)
}

fn service_routes() -> Table {
    let named = [
        get("/services/{name}", View, services::show).doc("getService", "Get a service").errors(&[404]),
        put("/services/{name}", Admin, services::register).doc("registerService", "Register or change a service"),
        delete("/services/{name}", Admin, services::remove)
            .doc("removeService", "Remove a registered service")
            .errors(&[404]),
    ];
    let others = [
        get("/services", View, services::list).doc("listServices", "List all services"),
        post("/workflows/callbacks/{call}/{token}", Public, callbacks::receive)
            .doc("callBack", "Report the result of a call that was accepted")
            .example("call", "workflow.step.1")
            .example("token", "0a1b")
            .errors(&[404, 409]),
    ];
    let named = named.map(|route| route.example("name", "payments"));
    Routes::new().group("services", named.into_iter().chain(others))
}

/// lb routes only a few prefixes to this service, so these routes are served below `/workflows` too.
fn unprefixed_routes(served: &str) -> Table {
    let workflows = [
        get("/metrics/performance", View, statistics::performance)
            .doc("getPerformance", "Get figures about the workflows of the last day, by definition"),
        post("/admin/workflows/cleanup", Admin, bulk::clean_up)
            .effect(Effect::Bulk)
            .doc("cleanUp", "Delete workflows that ended long ago")
            .description(served),
    ];
    let webhook = post("/webhooks", Admin, webhooks::register)
        .effect(Effect::Send)
        .doc("addWebhook", "Subscribe a URL to notifications about workflows")
        .response::<DestinationWithSecret>(201, "The distributor's response, with the signing secret")
        .errors(&[409]);
    Routes::new().group("workflows", workflows).group("services", [webhook.description(served)])
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use api_common::CodedErrorBody;
    use service::http::openapi::testing::check;
    use service::http::openapi::{About, Document};

    #[test]
    fn the_openapi_document_is_what_the_code_says() {
        let about = About {
            title: "DroneDispatch workflows",
            version: env!("CARGO_PKG_VERSION"),
            summary: "Calls services in order, waits, asks people, and undoes what was done when a later step fails.",
            description: "Bodies are JSON. Unknown fields and parameters are named in `warnings`, and times are RFC 3339. \
                An unsupported dry run or condition is rejected.",
            tags: &[
                ("workflows", "Starting, watching and changing them"),
                ("definitions", "Documents in versions"),
                ("services", "What workflows may call"),
                snapshot::TAG,
            ],
            errors: &[],
        };
        let document = Document::derive::<CodedErrorBody>(
            &about,
            [super::routes().table(), snapshot::table(snapshot::Service::Workflow)],
        );
        check(&document, &Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/workflow-openapi.json"));
    }
}
