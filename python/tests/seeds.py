"""The seeds of random tests. `make fresh` sets RUNLOG_SEED_OFFSET to get other cases."""

import os


def seeds(count: int) -> range:
    """Return `count` seeds, from the offset on."""
    first = int(os.environ.get("RUNLOG_SEED_OFFSET", "0"))
    return range(first, first + count)
