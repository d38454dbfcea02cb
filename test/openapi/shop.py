"""The model and the services for the host of the guide. host.test.js responds for them."""

import json
import os
from collections.abc import Callable
from typing import Any
from urllib.request import urlopen


def _call(service: str, *arguments: Any) -> Any:
    with urlopen(f"{os.environ['SHOP']}/{service}", json.dumps(arguments).encode()) as answer:
        return json.load(answer)


def ask_model(messages: list[Any], say: Callable[[str], None]) -> Any:
    """Streams half a reply before the test can stop the host."""
    say("It costs ")
    euros = _call("model", messages[0]["content"])
    say(f"{euros}.")
    return euros


def charge(euros: int, key: str) -> Any:
    """Returns a receipt."""
    return _call("charge", euros, key)


def mail(receipt: int, key: str) -> Any:
    """Sends a receipt."""
    return _call("mail", receipt, key)
