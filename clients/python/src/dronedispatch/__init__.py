"""Client for DroneDispatch: its key-value store, orders, webhooks and workflows."""

from ._order_events import OrderEvent, OrderEvents
from ._orders import Orders
from ._signature import ReceivedWebhook, verify_webhook
from ._webhooks import Webhooks
from ._workflows import Workflows
from .errors import (
    BadResponse,
    BatchFailed,
    Conflict,
    Contended,
    Error,
    FenceRejected,
    Forbidden,
    InvalidSignature,
    Lost,
    NotAcquired,
    NotFound,
    OutcomeUnknown,
    Rejected,
    ServerWarning,
    TlsError,
    Unauthorized,
    Unavailable,
    WaitTimeout,
)
from .kv import KV, Change, Entry, Gap, Holder, Lock, LockChange, Registration, Watch

__all__ = [
    "KV",
    "BadResponse",
    "BatchFailed",
    "Change",
    "Conflict",
    "Contended",
    "Entry",
    "Error",
    "FenceRejected",
    "Forbidden",
    "Gap",
    "Holder",
    "InvalidSignature",
    "Lock",
    "LockChange",
    "Lost",
    "NotAcquired",
    "NotFound",
    "OrderEvent",
    "OrderEvents",
    "Orders",
    "OutcomeUnknown",
    "ReceivedWebhook",
    "Registration",
    "Rejected",
    "ServerWarning",
    "TlsError",
    "Unauthorized",
    "Unavailable",
    "WaitTimeout",
    "Watch",
    "Webhooks",
    "Workflows",
    "verify_webhook",
]
