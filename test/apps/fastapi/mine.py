"""What an app has before the guide changes it: a login, a table and a model."""

import os
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing

import httpx
from fastapi import Cookie, HTTPException


def check_owner(chat: str, user: str = Cookie("")) -> None:
    if chat.partition("-")[0] != user:
        raise HTTPException(403)


def save_message(chat: str, id: str, text: str) -> None:
    with closing(sqlite3.connect("chat.db")) as db, db:
        db.execute("INSERT OR IGNORE INTO messages VALUES (?, ?, ?)", (chat, id, text))


async def stream_model(messages: list[dict[str, str]]) -> AsyncIterator[str]:
    url = f"{os.environ['SERVICES']}/model/{messages[-1]['content']}"
    async with httpx.AsyncClient(timeout=None, trust_env=False) as client, client.stream("POST", url) as response:
        async for delta in response.aiter_text():
            yield delta
