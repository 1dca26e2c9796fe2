"""Workflows: definitions, runs, events and approvals."""

import uuid
from collections.abc import Iterator, Mapping
from typing import Any, Literal, cast

from ._response import warn
from ._service import WAIT_SEC, Service, given, json_object, with_key
from ._threads import complete
from ._transport import Effect, encode_json, segment
from .errors import OutcomeUnknown
from .models.workflow import (
    Added,
    Approval,
    Changed,
    ChangedDefinition,
    DefinitionStatus,
    DeletedWorkflow,
    Details,
    EventReceipt,
    Started,
    Status,
    StepDetails,
    Validation,
    Version,
    WorkflowStatus,
    WorkflowSummary,
)

_RUNS = "/api/v1/workflows"
_DEFINITIONS = "/api/v1/workflow-definitions"
_ENDED: tuple[WorkflowStatus, ...] = ("completed", "failed", "cancelled")


class Workflows(Service):
    """The workflows of the API key's tenant."""

    def validate(self, document: Mapping[str, Any] | str) -> Validation:
        """The errors and warnings of a document, given as a dict or as YAML or JSON text."""
        return cast(Validation, self._post_document(f"{_RUNS}/validate", document, Effect.READ))

    def store(self, document: Mapping[str, Any] | str) -> Added:
        """Stores a version of a definition, given as a dict or as YAML or JSON text.

        Storing the same document again changes nothing. Another one under its version raises `Conflict`, unless the
        stored one is a draft.
        """
        return cast(Added, _with_warnings(_DEFINITIONS, self._post_document(_DEFINITIONS, document, Effect.IDEMPOTENT)))

    def definitions(self) -> list[Version]:
        """The stored versions of all definitions, without their documents."""
        return cast(list[Version], self._get(_DEFINITIONS)["definitions"])

    def versions(self, definition_id: str) -> list[Version]:
        """The stored versions of one definition, with their documents."""
        return cast(list[Version], self._get(_definition(definition_id))["versions"])

    def set_definition_status(self, definition_id: str, version: str, status: DefinitionStatus) -> ChangedDefinition:
        """Activates, deprecates or archives a version."""
        return cast(ChangedDefinition, self._change("PUT", _version(definition_id, version), {"status": status}))

    def delete_definition(self, definition_id: str, version: str) -> ChangedDefinition:
        """Deletes a version. Runs that have started keep their document."""
        return cast(ChangedDefinition, self._change("DELETE", _version(definition_id, version)))

    def start(
        self,
        definition: str | Mapping[str, Any],
        input: object = None,
        *,
        version: str | None = None,
        business_key: str | int | None = None,
        data_subject: str | int | None = None,
        idempotency_key: str | None = None,
    ) -> Started:
        """Starts one run, however many attempts that takes.

        Args:
            definition: The id of a stored definition, or a document to run once.
            input: Any JSON.
            version: Of the stored definition. The default is the newest active one.
            business_key: What the run is about, by which `list` finds it.
            data_subject: Whose personal data it holds.
            idempotency_key: The same key returns the same run. The default is random, which covers the attempts of
                this call; pass your own to cover a restart of your program too.

        Raises:
            OutcomeUnknown: The run may exist. Repeat the call with the error's `idempotency_key`.
        """
        if not isinstance(definition, str | Mapping):
            raise TypeError(f"definition: got {definition!r}; expected a stored definition's id, or a dict")
        if isinstance(definition, str):
            target = given(workflow_definition_id=definition, version=version)
        elif version is not None:
            raise ValueError(f"version: got {version!r} with a document; expected it only with a definition's id")
        elif "workflow" in definition:
            target = dict(definition)
        else:
            # The wrapper keeps the document's templates for its keys apart from the values of this start.
            document = {name: value for name, value in definition.items() if name != "input"}
            target = given(workflow=document, input=definition.get("input"))
        body = target | given(input=input, business_key=business_key, data_subject=data_subject)
        return cast(Started, _with_warnings(_RUNS, self._post_once(_RUNS, body, idempotency_key)))

    def status(self, workflow_id: str) -> Status:
        """A run's status, and the results of its steps."""
        return cast(Status, self._get(f"{_run(workflow_id)}/status"))

    def get(self, workflow_id: str) -> Details:
        """A run's status with its document, input and log."""
        return cast(Details, self._get_record(_run(workflow_id), "workflow_id"))

    def step(self, workflow_id: str, step: str) -> StepDetails:
        """A step's request, responses and attempts."""
        return cast(StepDetails, self._get(_step(workflow_id, step)))

    def wait(self, workflow_id: str, *, timeout: float = WAIT_SEC) -> Status:
        """The run once it is `completed`, `failed` or `cancelled`. Raises `WaitTimeout` after `timeout` seconds.

        If the effect of a step may remain, its `reason` says so, even if it has completed.
        """
        states = self._poll(f"{_run(workflow_id)}/status", _has_ended, timeout)
        return cast(Status, next(filter(_has_ended, states)))

    def cancel(self, workflow_id: str, reason: str | None = None) -> Changed:
        """Cancels a run, which then undoes its steps."""
        return cast(Changed, self._change("POST", f"{_run(workflow_id)}/cancel", given(reason=reason)))

    def retry(self, workflow_id: str, step: str | None = None) -> Changed:
        """Reruns a failed or cancelled run, or one of its steps that failed or needs a decision."""
        path = _run(workflow_id) if step is None else _step(workflow_id, step)
        return cast(Changed, self._change("POST", f"{path}/retry"))

    def skip(self, workflow_id: str, step: str) -> Changed:
        """Skips a step that needs a decision."""
        return cast(Changed, self._change("POST", f"{_step(workflow_id, step)}/skip"))

    def delete(self, workflow_id: str) -> DeletedWorkflow:
        """Deletes a run that has ended, and frees its idempotency key."""
        return cast(DeletedWorkflow, self._change("DELETE", _run(workflow_id)))

    def send_event(
        self,
        event: str,
        *,
        key: str | int | None = None,
        data: object = None,
        data_subject: str | int | None = None,
        event_id: str | None = None,
    ) -> EventReceipt:
        """Sends an event to the runs that wait for it, and to triggers. `key` says what it is about.

        Events with the same name and `event_id` count once, and the default is a random id. After `OutcomeUnknown`,
        repeat the call with the error's `idempotency_key` as `event_id`.
        """
        if event_id == "":
            raise ValueError("event_id: got ''; expected a text that is not empty, or None")
        event_id = str(uuid.uuid4()) if event_id is None else event_id
        body = given(event=event, id=event_id, key=key, data=data, data_subject=data_subject)
        try:
            return cast(EventReceipt, self._change("POST", "/api/v1/events", body, Effect.IDEMPOTENT))
        except OutcomeUnknown as error:
            raise with_key(error, "event_id", event_id) from None

    def approvals(self, *, limit: int | None = None) -> Iterator[Approval]:
        """Up to `limit` human tasks that wait for a decision, oldest first."""
        return self._items(f"{_RUNS}/approvals", {}, limit)

    def decide(self, workflow_id: str, step: str, decision: str, data: object = None) -> Changed:
        """Decides a human task with one of its `options`, by default `approve` or `reject`."""
        body = given(decision=decision, data=data)
        return cast(Changed, self._change("POST", f"{_step(workflow_id, step)}/decide", body))

    # It comes after the methods that return a `list`, because it hides that name in the class.
    def list(
        self,
        *,
        status: WorkflowStatus | Literal["stuck", "needs_decision"] | None = None,
        definition: str | None = None,
        business_key: str | int | None = None,
        parent: str | None = None,
        step: str | None = None,
        limit: int | None = None,
    ) -> Iterator[WorkflowSummary]:
        """Up to `limit` runs, newest first. `parent` and `step` select the items and children of a run."""
        query = {
            "status": status,
            "definition": definition,
            "business_key": business_key,
            "parent": parent,
            "step": step,
        }
        return self._items(_RUNS, query, limit)

    def _post_document(self, path: str, document: Mapping[str, Any] | str, effect: Effect) -> Any:
        if not isinstance(document, str | Mapping):
            raise TypeError(f"document: got {document!r}; expected a dict, or YAML or JSON text")
        # Text is sent as it is, so that errors name its lines. The server recognizes YAML by itself.
        body = document.encode() if isinstance(document, str) else encode_json(dict(document))
        return json_object(complete(self._transport.request("POST", path, body=body, effect=effect)))


def _with_warnings(path: str, body: Any) -> Any:
    """Issues the warnings about a document, which only the body has."""
    for text in body.get("warnings", []):
        warn(f"POST {path}: {text}")
    return body


def _has_ended(run: Status) -> bool:
    return run["status"] in _ENDED


def _run(workflow_id: str) -> str:
    return f"{_RUNS}/{segment('workflow_id', workflow_id)}"


def _step(workflow_id: str, step: str) -> str:
    return f"{_run(workflow_id)}/steps/{segment('step', step)}"


def _definition(definition_id: str) -> str:
    return f"{_DEFINITIONS}/{segment('definition_id', definition_id)}"


def _version(definition_id: str, version: str) -> str:
    return f"{_definition(definition_id)}/{segment('version', version)}"
