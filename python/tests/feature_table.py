"""The tables of the documentation that say which features of a framework work. The tests produce their rows.

A page has the line `<!-- features: NAME -->` directly before such a table. `UPDATE_DOCS=1` rewrites the table.
"""

import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

_REPOSITORY = Path(__file__).parents[2]


class Row(NamedTuple):
    """One feature. A test compares it with the framework alone, or checks that it is rejected."""

    feature: str
    works: bool = True
    note: str = ""


def check(page: str, name: str, rows: Iterable[Row]) -> None:
    """Fails unless a table has exactly these rows. `page` is a path from the root of the repository."""
    path, marker = _REPOSITORY / page, f"<!-- features: {name} -->\n"
    before, found, rest = path.read_text(encoding="utf-8").partition(marker)
    assert found, f"{page} lacks the line {marker}"
    after = re.sub(r"\A(These .*\n\n)?(\|.*\n)*", "", rest)
    table = _table(rows)
    if os.environ.get("UPDATE_DOCS"):
        path.write_text(before + marker + table + after, encoding="utf-8")
    else:
        assert rest.removesuffix(after) == table, f"{page} is out of date. Run this test with UPDATE_DOCS=1"


def _table(rows: Iterable[Row]) -> str:
    """Several tests can give the same row. One sentence lists what simply works. The rejected features come last."""
    unique = sorted(dict.fromkeys(rows), key=lambda row: not row.works)
    features = [row.feature for row in unique]
    assert len(set(features)) == len(features), "two rows say different things about one feature"
    plain = [row for row in unique if row.works and not row.note]
    others = [row for row in unique if row not in plain]
    sentence = "These work unchanged: " + "; ".join(row.feature for row in plain) + ".\n\n"
    lines = [_line(row.feature, "works" if row.works else "is rejected", row.note) for row in others]
    return sentence + _line("Feature", "With runlog", "Note") + "|---|---|---|\n" + "".join(lines)


def _line(*cells: str) -> str:
    return "|" + "".join(" " + cell.replace("|", r"\|") + " |" if cell else " |" for cell in cells) + "\n"
