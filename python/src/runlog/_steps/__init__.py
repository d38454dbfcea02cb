"""The steps of one run: those with a function, and those that wait."""
