"""Matches the tool calls in the replies of a model with the tools that run, and stores their results."""
