"""Checks that change nothing, drafts, and declared inputs."""

import json

from scenario import Row, Scenario

DEFINITIONS = "/workflow-definitions"
CALL = {"id": "a", "service": "shop", "action": "a/${input.n}"}
DOCUMENT: Row = {"id": "ship", "inputs": {"n": {"type": "integer", "default": 2}}, "steps": [CALL]}


def test_checks(s: Scenario) -> None:
    wrong = DOCUMENT | {"steps": [CALL | {"service": "absent", "condition": "input.m", "depends_on": ["b"]}]}
    for body in (DOCUMENT, wrong, DOCUMENT | {"input": {"n": "2"}}, {"workflow_definition_id": "ship"}):
        s.post("/workflows/validate", body)
    s.post(DEFINITIONS, wrong)
    s.post("/workflows?dry_run=true", DOCUMENT)
    s.post(DEFINITIONS, DOCUMENT | {"dry_run": True})
    s.post("/workflows?dryrun=true", DOCUMENT)
    s.stored("workflow_definitions", "workflow_documents", "workflows")
    with s.opened("GET", "/workflows/schema.json") as response:
        s.transcript.add(json.load(response)["title"])


def test_drafts(s: Scenario) -> None:
    s.post(DEFINITIONS, DOCUMENT | {"status": "draft"})
    s.post(DEFINITIONS, DOCUMENT)
    s.post("/workflows", {"workflow_definition_id": "ship"})
    s.post("/workflows", {"workflow_definition_id": "ship", "version": 1, "input": {"n": 1.5}})
    s.call("DELETE", f"{DEFINITIONS}/ship/1")
    s.call("DELETE", f"{DEFINITIONS}/ship/1")
    s.get(DEFINITIONS)
