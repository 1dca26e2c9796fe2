"""The keys of the programs under test, and independent implementations of what they derive, seal and sign."""

import base64
import hashlib
import hmac
import zlib

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

SECRET = "5f1c9a7e3b60d248e7a1c5f09b3d6284a0e7c1f53b9d4068c2a7e5f1309bd846"
VAULT_KEY = bytes(range(32))
NONCE_BYTES = 12


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def derived_key(name: str, tenant: str) -> str:
    """An API key of a closed installation: one block of HKDF, and a checksum."""
    key_id = f"derived.{name}.{tenant}"
    extracted = hmac.digest(b"dronedispatch", SECRET.encode(), "sha256")
    text = f"dd_{key_id}_" + hmac.digest(extracted, key_id.encode() + b"\x01", "sha256").hex()
    return f"{text}{zlib.crc32(text.encode()):08x}"


def unsealed(text: str) -> str:
    sealed = base64.b64decode(text, validate=True)
    return AESGCM(VAULT_KEY).decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], None).decode()


def signature(secret: str, headers: dict[str, str], body: str) -> str:
    """A signature of Standard Webhooks."""
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.{body}".encode()
    return base64.b64encode(hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), signed, "sha256")).decode()
