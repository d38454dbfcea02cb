"""How a graph continues after an interrupt, also if an earlier run has resumed it and failed."""
