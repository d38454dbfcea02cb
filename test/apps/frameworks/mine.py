"""The app's own code, which the guides to the frameworks leave out."""

import os

import httpx
from fastapi import Cookie


def current_user(user: str = Cookie()) -> str:
    return user


async def pay_back(order: str, idempotency_key: str) -> str:
    async with httpx.AsyncClient(timeout=None, trust_env=False) as http:
        return (await http.post(f"{os.environ['SERVICES']}/refund/{order}", headers={"key": idempotency_key})).text


def send_email(to: str) -> str:
    """Sends an email."""
    return f"sent to {to}"


model = "openai:gpt-5.5"
