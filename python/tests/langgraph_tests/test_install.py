"""Installs the package as users do, and runs the example and the README's program outside the checkout."""

import asyncio
import email
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from cluster import REPOSITORY, Cluster
from stage import Stage, resume_input, until


def install(source: str, target: Path) -> Path:
    """The environment has the dependencies and the build tool already, so pip needs no registry."""
    flags = ["--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--no-compile", "--no-cache-dir"]
    subprocess.run([sys.executable, "-m", "pip", "install", *flags, f"--target={target}", source], check=True)
    return target


@pytest.fixture(scope="module")
def installed(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    folder = tmp_path_factory.mktemp("install")
    repository = folder / "repository"  # with the files as they are now, not as they were committed
    shutil.copytree(REPOSITORY / "python", repository / "python", ignore=shutil.ignore_patterns("__pycache__"))
    git = ["git", "-C", str(repository), "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for command in (["init", "-q"], ["add", "."], ["commit", "-q", "-m", "test"]):
        subprocess.run(git + command, check=True)
    return {
        "node": install(cluster.urls[0] + cluster.http.get("/").json()["links"]["python"], folder / "node"),
        "git": install(f"git+{repository.as_uri()}#subdirectory=python", folder / "git"),
    }


def start(stage: Stage, site: Path, script: Path, *arguments: str, **env: str) -> subprocess.Popen[str]:
    env = {**os.environ, "PYTHONPATH": str(site), "PYTHONDONTWRITEBYTECODE": "1", **env}
    command = [sys.executable, script.name, *arguments]
    stage.processes.append(subprocess.Popen(command, cwd=script.parent, env=env, stdout=subprocess.PIPE, text=True))
    return stage.processes[-1]


def test_the_node_and_the_build_make_the_same_package(installed: dict[str, Path]) -> None:
    def content(site: Path) -> tuple[object, ...]:
        modules = {path.relative_to(site): path.read_bytes() for path in site.glob("runlog/**/*.*")}
        metadata = email.message_from_string(next(site.glob("*.dist-info/METADATA")).read_text())
        del metadata["Metadata-Version"]  # it follows the version of the build tool
        del metadata["Version"]  # a node writes its own
        return modules, sorted(metadata.items()), metadata.get_payload()

    assert content(installed["node"]) == content(installed["git"])
    assert (installed["node"] / "runlog/py.typed").exists()


@pytest.mark.parametrize("source", ["node", "git"])
async def test_the_example(stage: Stage, installed: dict[str, Path], source: str, tmp_path: Path) -> None:
    shutil.copytree(REPOSITORY / "examples/langgraph", tmp_path / "langgraph")
    shutil.copytree(REPOSITORY / "examples/chat-page", tmp_path / "chat-page", ignore=lambda *_: ["node_modules"])
    main = tmp_path / "langgraph/main.py"
    example = start(stage, installed[source], main, RUNLOG=",".join(stage.cluster.urls), PORT="0")
    address = (await asyncio.to_thread(example.stdout.readline)).strip()
    with httpx.Client(base_url=address, follow_redirects=True, trust_env=False, timeout=60) as browser:
        assert "page.js" in browser.get("/").text
        assert "runs" in browser.get("/v1/runs").json()
    stage.thread_id = f"chat-page:{source}"
    await stage.ask("A pizza, please")
    [asked] = await until(stage.interrupts)
    run_id = await stage.ask(resume_input(asked, {"approved": True}))
    assert [event async for _, event in stage.log.tail(run_id)][-1]["type"] == "RUN_FINISHED"
    assert await stage.contents("assistant") == ["I can order one.", "The pizza is on its way."]

    first, second = await stage.ask("Hello"), await stage.ask("Again", on_busy="enqueue")
    await until(lambda: "You said" in str(stage.cluster.get(f"/v1/runs/{first}/transcript")))
    example.terminate()
    assert await asyncio.to_thread(example.wait) == 0
    assert await stage.status(first) == "completed"
    if source == "node":
        start(stage, installed[source], main, RUNLOG=",".join(stage.cluster.urls), PORT="0")
        assert await stage.status(second) == "completed"
    else:
        await stage.log.cancel(second)


@pytest.mark.short
async def test_the_program_of_the_readme(stage: Stage, installed: dict[str, Path], tmp_path: Path) -> None:
    program = tmp_path / "program.py"
    program.write_text(re.findall(r"```python\n(.*?)```", (REPOSITORY / "python/README.md").read_text(), re.DOTALL)[0])
    stage.thread_id = "acme:job-1"
    first = start(stage, installed["node"], program, *stage.cluster.urls)
    await until(lambda: len(stage.cluster.get("/v1/threads/acme:job-1")["messages"]) == 2)
    first.kill()
    second = start(stage, installed["node"], program, *stage.cluster.urls)
    assert (await asyncio.to_thread(second.communicate))[0] == "completed 10\n"
    after_the_end = start(stage, installed["node"], program, *stage.cluster.urls)
    assert (await asyncio.to_thread(after_the_end.communicate))[0] == "completed 10\n"
    assert after_the_end.returncode == 0
    assert await stage.contents() == ["0 1 2 3 4 "] * 2
