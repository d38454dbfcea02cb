"""How a host gets a run, keeps its lease, and writes to it."""
