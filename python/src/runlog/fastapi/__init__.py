"""The route of an AG-UI frontend, for FastAPI and Starlette. It serves the agents of each adapter."""

from ._chat_response import chat_response
from ._hosting import hosting
from ._stop_chat import stop_chat

__all__ = ["chat_response", "hosting", "stop_chat"]
