"""A secure cluster."""

import asyncio
import json
from pathlib import Path

import pytest
import travel

import ledger
import runlog
from cluster import Cluster
from runlog._cluster._access import read_access
from stage import Stage, user_input


def credential(stage: Stage, kind: str) -> str:
    if kind == "key":
        return stage.cluster.command("key", "create", "test", "--tenant=test", "--may=read,write,create")
    grants = [{"may": ["write", "create"], "thread": stage.thread_id}]
    return stage.cluster.post("/v1/tickets", {"grants": grants})["ticket"]


@pytest.mark.parametrize("kind", ["key", "ticket"])
async def test_takeover_serve_and_cancel(secure_stage: Stage, kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    stage, access = secure_stage, credential(secure_stage, kind)
    monkeypatch.setenv("SSL_CERT_FILE", str(stage.cluster.ca))

    async def cancels_itself(run: runlog.Run) -> None:
        await log.cancel(run.run_id)
        await asyncio.Event().wait()

    async with runlog.Client(stage.cluster.urls, access=access, lease=600, takeover=600) as log:
        run_id = await log.ask(user_input("Hello"), thread_id=stage.thread_id)
        await stage.kill_at(travel.agent, run_id, "model 2", ACCESS=access)
        stage.spawn(travel.agent, "-", ACCESS=access)
        assert [event async for _, event in log.tail(run_id)][-1]["type"] == "RUN_FINISHED"
        assert ledger.entries("model") == ["model 1", "model 2", "model 2"]
        assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]

        assert (await log.record(cancels_itself, thread_id=stage.thread_id)).status == "cancelled"
        for call in (log.record(travel.agent, thread_id="other:1"), log.serve(travel.agent, prefix="other:")):
            with pytest.raises(runlog.RunlogError, match="forbidden"):
                await call


async def test_errors_name_their_cause(secure_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    async with runlog.Client(secure_cluster.urls) as log:
        with pytest.raises(runlog.RunlogError, match="SSL_CERT_FILE"):
            await log.run("any")
    monkeypatch.setenv("SSL_CERT_FILE", str(secure_cluster.ca))
    for access in (None, "wrong"):
        async with runlog.Client(secure_cluster.urls, access=access) as log:
            with pytest.raises(runlog.RunlogError, match="unauthenticated"):
                await log.serve(travel.agent)
    with pytest.raises(FileNotFoundError):
        runlog.Client(secure_cluster.urls, access="missing.json")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
async def test_access_files_as_editors_write_them(secure_cluster: Cluster, tmp_path: Path, encoding: str) -> None:
    fields = {**json.loads(secure_cluster.operator.read_text()), "ticket": None}
    (tmp_path / "access").write_text(json.dumps(fields, indent=1), encoding, newline="\r\n")
    async with runlog.Client([], access=str(tmp_path / "access")) as log:
        assert await log.run("unknown") is None


async def test_files_with_only_a_key_as_editors_write_them(secure_cluster: Cluster, tmp_path: Path) -> None:
    key, file = json.loads(secure_cluster.operator.read_text())["key"], tmp_path / "key"
    for encoding in ("utf-8", "utf-8-sig"):
        file.write_text(f"{key}\n", encoding, newline="\r\n")
        assert read_access(file).credential == key
    file.write_text(f"{key}\n", "utf-16", newline="\r\n")
    with pytest.raises(ValueError, match="is not UTF-8"):
        runlog.Client(secure_cluster.urls, access=file)
