"""Webhooks: destinations, and the messages that the distributor sends to them."""

from collections.abc import Iterator, Sequence
from datetime import date, datetime
from typing import Literal, cast

from ._service import Service, given, with_zone
from ._transport import segment
from .models.distributor import (
    Accepted,
    AcceptedTest,
    DeletedDestination,
    DeliveryStatus,
    Destination,
    DestinationDetails,
    DestinationPatch,
    DestinationStatus,
    DestinationWithSecret,
    Message,
    MessageDetails,
    NewDestination,
    Protocol,
    Replayed,
    Submission,
)

_API = "/api/v1"


class Webhooks(Service):
    """The destinations and messages of the API key's tenant. A receiver needs only `verify_webhook`."""

    def register(self, name: str, endpoint: str, events: Sequence[str]) -> DestinationWithSecret:
        """Registers a URL for signed requests. `events` are types such as `delivery_*`.

        Save the `secret`, because it is shown only once.
        """
        if isinstance(events, str):
            raise TypeError(f"events: got {events!r}; expected a list of event types")
        return self.create(
            {"name": name, "protocol": "REST", "configuration": {"endpoint": endpoint, "events": [*events]}}
        )

    def create(self, destination: NewDestination) -> DestinationWithSecret:
        """Registers a destination with any protocol and options. Raises `Conflict` if its name is taken."""
        return cast(DestinationWithSecret, self._change("POST", f"{_API}/destinations/register", destination))

    def get(self, destination_id: str) -> DestinationDetails:
        """A destination's settings and health. Its secrets are masked."""
        return cast(DestinationDetails, self._get_record(_destination(destination_id), "destination_id"))

    def list(
        self, *, status: DestinationStatus | None = None, protocol: Protocol | None = None
    ) -> Iterator[Destination]:
        """All destinations."""
        offset = 0
        while True:
            page = self._get(f"{_API}/destinations/list", {"status": status, "protocol": protocol, "offset": offset})
            yield from page["destinations"]
            if not page["pagination"]["has_more"]:
                return
            offset += page["pagination"]["limit"]

    def update(self, destination_id: str, changes: DestinationPatch) -> DestinationDetails:
        """Changes the given fields, also inside objects. None removes an optional setting."""
        return cast(DestinationDetails, self._change("PATCH", _destination(destination_id), changes))

    def delete(self, destination_id: str) -> DeletedDestination:
        """Deletes a destination; its waiting messages fail. Raises `Conflict` while a rule or subscription names it."""
        return cast(DeletedDestination, self._change("DELETE", _destination(destination_id)))

    def rotate_secret(
        self, destination_id: str, *, secret: str | None = None, old_secret_valid_sec: int | None = None
    ) -> DestinationWithSecret:
        """Sets a new secret, by default a random one. The old ones sign beside it, by default for 24 hours."""
        body = given(secret=secret, old_secret_valid_sec=old_secret_valid_sec)
        return cast(DestinationWithSecret, self._change("POST", f"{_destination(destination_id)}/rotate-secret", body))

    def test(self, destination_id: str) -> AcceptedTest:
        """Queues a test message."""
        return cast(AcceptedTest, self._change("POST", f"{_destination(destination_id)}/test"))

    def submit(self, submission: Submission, *, idempotency_key: str | None = None) -> Accepted:
        """Queues a message of your own, once. After `OutcomeUnknown`, repeat it with the error's `idempotency_key`."""
        return cast(Accepted, self._post_once(f"{_API}/distribution/submit", submission, idempotency_key))

    def messages(
        self,
        *,
        destination_id: str | None = None,
        status: DeliveryStatus | Literal["waiting"] | None = None,
        reference: str | int | None = None,
        type: str | None = None,
        from_date: date | str | None = None,
        to_date: date | str | None = None,
        limit: int | None = None,
    ) -> Iterator[Message]:
        """Up to `limit` messages, newest first. A date is a day in UTC, or a datetime with a time zone."""
        query = {
            "destination_id": destination_id,
            "status": status,
            "reference": reference,
            "type": type,
            "from_date": _date("from_date", from_date),
            "to_date": _date("to_date", to_date),
        }
        return self._items(f"{_API}/messages", query, limit, field="messages", cursor="before")

    def message(self, webhook_id: str) -> MessageDetails:
        """A message with its `payload`, and its attempts in `attempt_log`."""
        return cast(MessageDetails, self._get(_message(webhook_id)))

    def resend(self, webhook_id: str) -> Message:
        """Queues a message again, with the same `webhook-id`. Raises `Conflict` if it still waits."""
        return cast(Message, self._change("POST", f"{_message(webhook_id)}/resend"))

    def replay(self, destination_id: str, from_date: date | str, to_date: date | str | None = None) -> Replayed:
        """Queues up to 1,000 failed messages of a period again."""
        period = {"from": _date("from_date", from_date), **given(to=_date("to_date", to_date))}
        return cast(Replayed, self._change("POST", f"{_destination(destination_id)}/replay", period))


def _destination(destination_id: str) -> str:
    return f"{_API}/destinations/{segment('destination_id', destination_id)}"


def _message(webhook_id: str) -> str:
    return f"{_API}/messages/{segment('webhook_id', webhook_id)}"


def _date(name: str, value: date | str | None) -> str | None:
    if isinstance(value, datetime):
        value = with_zone(name, value)
    return value.isoformat() if isinstance(value, date) else value
