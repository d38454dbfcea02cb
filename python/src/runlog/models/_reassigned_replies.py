"""Detects that a new host may have given a stored reply to the wrong request.

Host A has sent "Summarize the mail", and stored the reply. After a deploy, host B sends "Shorten the mail", and reuses
that reply. Then it sends "Translate the mail", which fits the recorded request just as well. So the reply could belong
to either. Only their order could tell them apart, and timers can reverse it. The run fails with `steps_diverged`.
"""

from typing import NamedTuple

from .._errors import RunlogError
from .._warnings import warn_once
from ._request_recognition import Digests
from ._request_similarity import Similarity, similarity_of

AMBIGUOUS_REQUESTS = (
    "Several requests to a model have the same last user message, and their prompts have changed since an earlier "
    "host sent them. So this host cannot tell their replies apart. "
    "Put each call or branch into its own step with run.step."
)


class ReassignedReply(NamedTuple):
    """A stored reply that this host has given to another request than the recorded one."""

    recorded: Digests
    """The request of the earlier host: "Summarize the mail"."""
    receiver: Digests
    """The request of this host that has got the reply: "Shorten the mail"."""

    @property
    def similarity(self) -> Similarity:
        """How well the receiver fits the recorded request."""
        return similarity_of(self.receiver, self.recorded)

    def check_against(self, request: Digests, best_other_similarity: Similarity) -> None:
        """Raises if the reply could belong to a later request: "Translate the mail".

        `best_other_similarity` is how well that request fits the recorded steps that it can still take.
        """
        if similarity_of(request, self.recorded) > self.similarity:
            raise RunlogError("steps_diverged", AMBIGUOUS_REQUESTS)
        if best_other_similarity > self.similarity:
            return  # the request has a better step of its own
        similarity_to_receiver = similarity_of(request, self.receiver)
        if similarity_to_receiver < self.similarity:
            return  # it is further from the recorded request than the receiver is
        if similarity_to_receiver < Similarity.SAME_BUT_TIMES:
            raise RunlogError("steps_diverged", AMBIGUOUS_REQUESTS)
        if similarity_to_receiver == Similarity.SAME_BUT_TIMES:  # that is usual in a polling loop, so only warn
            warn_once(
                "several requests to a model differ only in their times, so a new host has given them the stored "
                "replies in their order. If that order can change, put each into its own step"
            )
