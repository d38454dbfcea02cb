"""Says how a step behaves that the code of a graph node calls, for example with `run.step` or `run.sleep`.

The step belongs to the node's *namespace*, which is LangGraph's path of the running node, such as `agent:ID|tools:ID`.
A node keeps its namespace when it runs again after an interrupt, and gets a new one when a loop enters it anew.
"""

from langgraph.config import get_config
from langgraph.errors import GraphBubbleUp

from .._steps._framework import Framework, StepsBeforePause
from ._drain import DrainHandler
from ._node_attempts import attempts_of_caller
from ._renamed_steps import check_is_no_repeat
from ._state._state_store import StateStore


def framework_for_nodes(store: StateStore, drain: DrainHandler, steps: StepsBeforePause) -> Framework:
    """Returns the value of `current_framework` while a graph runs."""
    return Framework(
        lambda: current_namespace(store),
        pauses=(GraphBubbleUp,),
        # In a drain, the host need not wait for the caller's nodes if a new host can run them again.
        cut_off=lambda: drain.cut_off(current_namespace(store)),
        encloses=lambda node: drain.encloses(node, current_namespace(store)),
        # On the same condition, the host may release the run while the caller waits.
        can_release=lambda: drain.can_cut_off(current_namespace(store)),
        before_pause=steps,
        attempt=lambda: attempts_of_caller().get(current_namespace(store)),
        check_new_step=lambda step: check_is_no_repeat(store.execution, step),
    )


def current_namespace(store: StateStore) -> str:
    """Returns the namespace of the running node, which becomes the prefix of step names.

    Steps are numbered per node. A count for the whole graph would differ on a new host, which skips finished nodes.
    """
    try:
        return str(get_config()["configurable"]["checkpoint_ns"])
    except KeyError:  # a logging filter calls this between two nodes, and a chain has called the graph
        return ""
    except RuntimeError:  # the caller is outside the code of all nodes, for example in a callback handler
        return store.state.newest_checkpoint(store.execution.held_run.thread_id) or ""
