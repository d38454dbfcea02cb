"""Gives the graphs of a test another channel for their messages."""

from typing import Any

import pytest
from langgraph.channels import BinaryOperatorAggregate
from langgraph.graph import StateGraph, add_messages, message


def use_channel(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The channel replaces `add_messages` in each graph that is compiled from now on."""
    if kind == "plain":
        return
    if kind == "delta":
        delta = pytest.importorskip("langgraph.channels.delta")
        channel = delta.DeltaChannel(message._messages_delta_reducer, snapshot_frequency=3)  # as in Deep Agents
    else:
        channel = pytest.importorskip("langgraph.channels.transcript").TranscriptChannel(list)
    compile = StateGraph.compile

    def with_channel(builder: Any, *arguments: Any, **options: Any) -> Any:
        old = builder.channels.get("messages")
        if isinstance(old, BinaryOperatorAggregate) and old.operator is add_messages:
            builder.channels["messages"] = channel
        return compile(builder, *arguments, **options)

    monkeypatch.setattr(StateGraph, "compile", with_channel)
