"""Tokens of an identity provider. openssl makes the keys and signatures."""

import base64
import hmac
import json
import subprocess
import time

from installation import PATIENCE_SEC, Receiver

ALGORITHMS = {"RS256": "RSA", "ES256": "EC -pkeyopt ec_paramgen_curve:P-256", "EdDSA": "ED25519"}


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Issuer(Receiver):
    """One answer serves as both the discovery document and the set of keys."""

    def __init__(self, system):
        super().__init__()
        self.folder = system.folder
        self.settings = {"JWT_ISSUER": self.url, "JWT_AUDIENCE": "fleet"}
        for name, algorithm in (ALGORITHMS | {"foreign": "ED25519"}).items():
            self.openssl(f"genpkey -algorithm {algorithm} -out {name}")
        rsa, ec, ed = (self.openssl(f"pkey -in {name} -pubout -outform DER") for name in ALGORITHMS)
        self.answer = {"issuer": self.url, "jwks_uri": f"{self.url}/keys", "keys": [
            {"kid": "RS256", "kty": "RSA", "n": encode(rsa[-261:-5]), "e": "AQAB"},
            {"kid": "ES256", "kty": "EC", "crv": "P-256", "x": encode(ec[-64:-32]), "y": encode(ec[-32:])},
            {"kid": "EdDSA", "kty": "OKP", "crv": "Ed25519", "x": encode(ed[-32:])},
            {"kid": "shared", "kty": "oct", "k": encode(b"shared")},
        ]}

    def openssl(self, line):
        return subprocess.run(["openssl", *line.split()], cwd=self.folder, capture_output=True, timeout=PATIENCE_SEC, check=True).stdout

    def sign(self, key, message):
        (self.folder / "message").write_bytes(message)
        if key not in ("RS256", "ES256"):
            return self.openssl(f"pkeyutl -sign -rawin -inkey {key} -in message")
        signature = self.openssl(f"dgst -sha256 -sign {key} message")
        if key == "RS256":
            return signature
        # openssl writes the two numbers in DER; a JWT has them side by side.
        end = 4 + signature[3]
        return b"".join(number[-32:].rjust(32, b"\0") for number in (signature[4:end], signature[end + 2:]))

    def token(self, key="RS256", header=None, sign=None, **changes):
        """A good token, but for the changes. A claim that is None is left out."""
        claims = {"iss": self.url, "aud": "fleet", "sub": "user-1", "exp": time.time() + 600, "scope": "openid customer", "tenant": "j"} | changes
        parts = [{"alg": key, "kid": key} | (header or {}), {name: value for name, value in claims.items() if value is not None}]
        message = ".".join(encode(json.dumps(part).encode()) for part in parts).encode()
        return f"{message.decode()}.{encode(sign(message) if sign else self.sign(key, message))}"


def check(checks, system, issuer):
    token = issuer.token
    status = lambda jwt, server="gateway", path="/zones": system.call(server, f"GET {path}", jwt).status  # noqa: E731
    good = token()
    system.secrets.add(good)
    for name in ALGORITHMS:
        checks.check(f"a JWT with {name} passes", status(token(name, aud=["other", "fleet"])) == 200)
    checks.check("its tenant and its roles count", system.order(good).body.get("tenant") == "j" and status(good, path="/stats") == 403)
    got = [status(token(scope=scope), "kvfront", "/kv/zones_config") for scope in ("kv:zones", "service", None)]
    checks.check("at the KV too, where it cannot pose as a service", got == [200, 403, 403], got)
    public_key = issuer.openssl("pkey -in RS256 -pubout")
    bad = {
        "expired": token(exp=time.time() - 1),
        "not yet valid": token(nbf=time.time() + 300),
        "for another audience": token(aud="fleet2"),
        "of another issuer": token(iss=f"{issuer.url}/other"),
        **{f"without {claim}": token(**{claim: None}) for claim in ("exp", "iss", "aud", "sub")},
        "with a tenant that is no name": token(tenant="a b"),
        "unsigned": token(header={"alg": "none"}, sign=lambda _: b""),
        "signed with HS256 by the public key": token(header={"alg": "HS256"}, sign=lambda message: hmac.digest(public_key, message, "sha256")),
        "signed with a published shared key": token("shared", {"alg": "HS256"}, lambda message: hmac.digest(b"shared", message, "sha256")),
        "signed by a foreign key": token("foreign", {"alg": "EdDSA", "kid": "EdDSA"}),
        "changed after signing": f"{token(scope='admin').rpartition('.')[0]}.{good.rpartition('.')[2]}",
    }
    for what, jwt in bad.items():
        checks.check(f"a JWT {what} is 401", status(jwt) == 401)
    checks.check("the issuer gets none of our keys", "dd_" not in str(issuer.requests))
    issuer.__exit__()
    system.start(["gateway_2"])
    got = [status(token(sub="user-2"), server) for server in ("gateway", "gateway_2")]
    checks.check("good ones pass while the issuer is down, after a restart too", got == [200, 200], got)
