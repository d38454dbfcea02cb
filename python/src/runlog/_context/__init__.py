"""Keeps what tools write into the context object of a framework, because a new host skips finished tools."""
