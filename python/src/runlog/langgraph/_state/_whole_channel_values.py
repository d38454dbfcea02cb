"""Makes each checkpoint in runlog contain the whole value of each of LangGraph's channels.

A channel holds one key of a graph's state. A DeltaChannel or a TranscriptChannel leaves its value out of a checkpoint,
to save space. runlog does not need that, because it deduplicates values (unless they are encrypted). So this module
wraps such channels, and other modules see plain lists of messages. A channel class that the user has written is not
wrapped, because its checkpoints can contain more than its value.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from langchain_core.messages import HumanMessage
from langgraph.channels import BaseChannel, BinaryOperatorAggregate, LastValue
from langgraph.graph.message import add_messages

Channel = BaseChannel[Any, Any, Any]

_PARTIAL = {"DeltaChannel", "TranscriptChannel"}  # by name, because older versions lack them


class _WholeValueChannel(Channel):
    """Wraps a channel. It inherits the `checkpoint` method of BaseChannel, which returns the whole value."""

    def __init__(self, inner: Channel) -> None:
        super().__init__(inner.typ, inner.key)
        self._inner = inner

    @property
    def ValueType(self) -> Any:
        return self._inner.ValueType

    @property
    def UpdateType(self) -> Any:
        return self._inner.UpdateType

    def copy(self) -> "_WholeValueChannel":
        return _WholeValueChannel(self._inner.copy())

    def from_checkpoint(self, checkpoint: Any) -> "_WholeValueChannel":
        return _WholeValueChannel(self._inner.from_checkpoint(checkpoint))

    def get(self) -> Any:
        return self._inner.get()

    def update(self, values: Sequence[Any]) -> bool:
        return self._inner.update(values)

    def consume(self) -> bool:
        return self._inner.consume()

    def finish(self) -> bool:
        return self._inner.finish()


def with_whole_values(channels: Mapping[str, Channel]) -> dict[str, Channel]:
    """Returns the channels of a running graph in a form whose checkpoints have their values."""
    return {
        name: _WholeValueChannel(channel) if _is_partial(channel) else channel for name, channel in channels.items()
    }


def stores_its_value(channel: object) -> bool:
    """Reports whether a channel is of a kind whose checkpoints have exactly the value that the nodes read."""
    return isinstance(channel, BinaryOperatorAggregate | LastValue) or _is_partial(channel)


def replaces_by_id(channel: object) -> bool:
    """Reports whether a channel keeps its messages, and replaces a message when it gets the same id again."""
    if not isinstance(channel, BaseChannel) or not _is_partial(channel):
        return getattr(channel, "operator", None) is add_messages
    # The reducer is unknown, so try it: writing a message again must leave the list unchanged.
    messages = [HumanMessage("", id="1"), HumanMessage("", id="2")]
    trial = channel.from_checkpoint([*messages])
    try:
        trial.update([messages[:1]])
    except Exception:  # its messages have another form
        return False
    return bool(trial.get() == messages)


def _is_partial(channel: object) -> bool:
    """Reports whether a channel leaves its value out of checkpoints."""
    return any(cls.__name__ in _PARTIAL for cls in type(channel).__mro__)
