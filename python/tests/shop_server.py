"""An MCP server on standard input. It notes each payment in the ledger."""

import os
import signal
import uuid

from mcp.server import MCPServer

server = MCPServer("shop", log_level="ERROR")


@server.tool()
def charge(euros: float) -> str:
    """Charges the customer."""
    with open(os.environ["LEDGER"], "a") as ledger:
        print(receipt := uuid.uuid4().hex, file=ledger)
    return f"Paid {euros} euros, receipt {receipt}"


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # tests kill its client
    server.run()
