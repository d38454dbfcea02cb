"""The usage of model calls: what providers report, and the step records from which a node computes the cost."""
