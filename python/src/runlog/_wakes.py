"""Verifies wakes, the signed webhooks with which the cluster starts a serverless host."""

import base64
import importlib
import json
import math
import re
import time
from collections.abc import Mapping
from dataclasses import dataclass

from ._cluster._nodes import Nodes

_TOLERANCE = 300.0  # a signature is valid for so long. The clocks of a node and a host may differ by as much
_MAX_BYTES = 16_384  # a wake has less than a kilobyte
_REREAD_TIME = 1.0  # requests with an unknown key make the client read the cluster's keys only once in this time


def require_cryptography() -> None:
    """Raises ImportError unless this process can check signatures. No other feature needs that library."""
    try:
        importlib.import_module("cryptography.hazmat.primitives.asymmetric.ed25519")
    except ImportError as error:
        need = "a handler checks signatures with the package cryptography"
        raise ImportError(f"{need}. Install it for the platform of the host") from error


class Refusal(Exception):
    """The response to a request that starts no work. The cluster logs its status, and sends the wake again."""

    def __init__(self, status: int, why: str) -> None:
        super().__init__(why)
        self.status = status


@dataclass(frozen=True)
class Wake:
    """A request that looks like a wake. Its signature is not checked yet."""

    body: bytes
    sent_at: int
    key_id: str
    signature: bytes

    @classmethod
    def read(cls, body: bytes, headers: Mapping[str, str]) -> "Wake":
        """Raises a Refusal unless a request has a recent signature."""
        header = next((value for name, value in headers.items() if name.lower() == "webhook-signature"), "")
        parts = dict(re.findall(r"(\w+)=([^,\s]*)", header))
        sent_at, key_id, signature = (parts.get(name, "") for name in ("t", "kid", "ed25519"))
        has_time = re.fullmatch(r"[0-9]{1,12}", sent_at)
        has_signature = re.fullmatch(r"[\w-]{86}", signature, re.ASCII)  # 64 bytes in base64url
        if not (has_time and key_id and has_signature):
            raise Refusal(401, "the request has no valid header Webhook-Signature")
        if abs(time.time() - int(sent_at)) > _TOLERANCE:
            raise Refusal(401, "the signature is more than five minutes from the time of this host")
        if len(body) > _MAX_BYTES:
            raise Refusal(413, "the request is too large for a wake")
        return cls(body, int(sent_at), key_id, _decoded(signature))

    @property
    def signed(self) -> bytes:
        """What the cluster has signed."""
        return b"%d.%b" % (self.sent_at, self.body)

    def is_signed_by(self, key: bytes) -> bool:
        """Returns whether the signature is from the owner of a public key."""
        from cryptography.exceptions import InvalidSignature
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

        try:
            Ed25519PublicKey.from_public_bytes(key).verify(self.signature, self.signed)
        except (InvalidSignature, ValueError):  # ValueError: the key is of another kind
            return False
        return True

    def check_runs(self, agent: str | None, prefix: str) -> None:
        """Rejects a wake that is about runs which the handler would never get.

        Wakes come from a subscription, whose field `ready` selects runs by their agent and a prefix. The handler serves
        `agent` and `prefix`. Two prefixes have runs in common only if one begins with the other.
        """
        if (ready := json.loads(self.body).get("ready")) is None:
            raise Refusal(400, "the subscription watches streams. Give it the field `ready`")
        subscribed_prefix = ready.get("prefix", "")
        if ready.get("agent") != agent or not (
            subscribed_prefix.startswith(prefix) or prefix.startswith(subscribed_prefix)
        ):
            served = {"agent": agent, "prefix": prefix}
            raise Refusal(400, f"the subscription is for {ready}, but the handler serves {served}")


class WakeVerifier:
    """The keys of the cluster, and the wakes that this process has accepted. Several threads can use it."""

    def __init__(self) -> None:
        self._keys: dict[str, bytes] = {}
        self._read_at = -math.inf
        self._accepted: dict[bytes, Wake] = {}

    async def check(self, wake: Wake, nodes: Nodes) -> None:
        """Raises a Refusal unless the cluster has signed the wake."""
        if wake.key_id not in self._keys and time.monotonic() > self._read_at + _REREAD_TIME:
            published = await nodes.send("GET", "/v1/stream/__ds/jwks.json", retry_timeout=10.0)
            self._keys = {key["kid"]: _decoded(key["x"]) for key in published["keys"]}
            self._read_at = time.monotonic()
        if (key := self._keys.get(wake.key_id)) is None:
            raise Refusal(401, "the signature is not from the cluster of this client")
        if not wake.is_signed_by(key):
            raise Refusal(401, "the signature does not fit the body. Give the handler the body as it has arrived")

    def accept(self, wake: Wake) -> None:
        """Raises a Refusal if this process has accepted the same request before."""
        for other in [*self._accepted.values()]:
            if other.sent_at + _TOLERANCE < time.time():
                self._accepted.pop(other.signed, None)
        if self._accepted.setdefault(wake.signed, wake) is not wake:
            raise Refusal(409, "this process has taken the same request before")


def _decoded(base64url: str) -> bytes:
    return base64.urlsafe_b64decode(base64url + "==")
