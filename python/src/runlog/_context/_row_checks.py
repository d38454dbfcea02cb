"""Makes a new host notice that it lacks a tool's unsaved change of a row.

The fields of a row are never stored or restored. Instead, a list of changes gets a *check* for each such field:

    ["check", path, hash]    the field must have a value with this hash
    ["check", path, None]    the field was saved or reset, so its earlier checks no longer count

The path leads into the row, and its last key names the field.
"""

import hashlib
import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ._snapshot import Node
from ._unsaved_fields import fingerprint
from ._values import Decoder, Path, Unstorable, decode_key, encode_path


def checks_of_row(path: Path, old_nodes: Sequence[Node], node: Node) -> Iterator[list[Any]]:
    """Yields the checks for what has changed in a row since any of its old snapshots."""
    now = node.unsaved or {}
    changed = {name for old in old_nodes for name, _ in (old.unsaved or {}).items() ^ now.items()}
    for name in sorted(changed):
        yield ["check", encode_path((*path, ("attribute", name))), _hash(now[name]) if name in now else None]


def check_rows(root: object, changes: list[list[Any]], later: Iterable[list[Any]] = ()) -> None:
    """Raises Unstorable if a row differs from a check. A check of the same field among the `later` changes wins."""
    checks = _newest_checks(changes)
    replaced = _newest_checks(later) if checks else {}
    for key, (_, path, expected) in checks.items():
        if expected is None or key in replaced:
            continue
        row, (_, name) = Decoder(root).at(path[:-1]), decode_key(path[-1])
        if _hash(fingerprint(getattr(row, name))) != expected:
            raise Unstorable(f"the field {name} of a row of {type(row).__name__} differs. Let the tool save the row")


def _newest_checks(changes: Iterable[list[Any]]) -> dict[str, list[Any]]:
    return {json.dumps(change[1]): change for change in changes if change[0] == "check"}


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
