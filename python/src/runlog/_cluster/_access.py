"""Reads the credential with which a client reaches a secure cluster: a key, a ticket, or an access file.

A key is the credential of a program. A ticket is a short-lived credential with a part of a key's permissions. An access
file is JSON that contains one of the two.
"""

import json
import os
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path

import httpx


@dataclass(frozen=True)
class Access:
    """A credential. An access file can also name the cluster's nodes (`servers`) and its CA certificate (`ca`)."""

    credential: str | None = field(default=None, repr=False)
    servers: tuple[str, ...] = ()
    ca: str | None = None

    def headers(self) -> dict[str, str]:
        """Returns the headers that each request needs."""
        return {"Authorization": f"Bearer {self.credential}"} if self.credential else {}

    def trust(self) -> ssl.SSLContext:
        """Returns the TLS settings. Without a CA of the cluster, they are those of httpx, which reads SSL_CERT_FILE."""
        return ssl.create_default_context(cadata=self.ca) if self.ca else httpx.create_ssl_context()


def read_access(access: str | os.PathLike[str] | None) -> Access:
    """Reads the `access` argument of a client. Errors never contain the credential."""
    if not access:
        return Access()
    if isinstance(access, str) and not _is_file_path(access):
        return Access(_checked_credential(access, "access"))
    return _read_file(Path(access))


def _read_file(path: Path) -> Access:
    """Reads an access file, which is JSON, or a file that has only a credential."""
    data = path.read_bytes()
    if b"{" not in data:  # no credential has a brace
        try:
            return Access(_checked_credential(data.decode("utf-8-sig"), str(path)))
        except UnicodeDecodeError:
            raise ValueError(f"{path} is not UTF-8. Save it in that encoding") from None
    try:
        fields = json.loads(data)
    except ValueError as error:
        raise ValueError(f"{path} is not an access file: {error}") from None
    if not isinstance(fields, dict):
        raise ValueError(f"{path} is not an access file: it has no JSON object")
    if fields.get("key") and fields.get("ticket"):
        raise ValueError(f"{path} has both a key and a ticket")
    credential = _checked_credential(fields.get("key") or fields.get("ticket") or "", str(path))
    return Access(credential, tuple(fields.get("servers") or ()), fields.get("ca"))


def _is_file_path(access: str) -> bool:
    if access.lstrip().startswith(("rlk_", "eyJ", "{")):  # a key, a ticket, or the content of a file
        return False
    return os.path.isfile(access) or access.endswith(".json") or os.sep in access


def _checked_credential(credential: str, source: str) -> str:
    credential = credential.strip()
    if not re.fullmatch(r"[\w.+/=~-]+", credential, re.ASCII):
        raise ValueError(f"{source} does not contain a key or a ticket")
    return credential
