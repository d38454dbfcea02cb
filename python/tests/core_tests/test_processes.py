"""A client from before a fork, a pickle or a snapshot shares nothing with the other copies."""

import pickle
import re
import subprocess
import sys
import textwrap

import pytest

import runlog
from cluster import REPOSITORY
from stage import Stage

PROGRAM = """
import asyncio, multiprocessing, os, sys, runlog

url, thread, how, holder = sys.argv[1:]
CLICK = [{"type": "CUSTOM", "name": "click", "value": 1}]

async def nothing(run):
    pass

def work(log):
    async def main():
        async with log:
            print("append", (await log.append(f"{thread}-feed", CLICK))["duplicate"], flush=True)
            try:
                await log.record(nothing, run_id=f"{thread}-held")
            except runlog.RunlogError as error:
                print("record", error.code, flush=True)
    asyncio.run(main())

def use_run(run):
    try:
        asyncio.run(run.step("inner", lambda _: 1))
    except RuntimeError as error:
        print("step", "after a fork" in str(error), flush=True)

async def main():
    log = runlog.Client(url, lease=600, holder=holder or None)
    if how == "snapshot":  # its copies have the same pid
        os.getpid = lambda: 1
        log = runlog.Client(url, lease=600)
        for _ in range(2):
            if (child := os.fork()) == 0:
                asyncio.events._set_running_loop(None)
                print("append", asyncio.run(log.append(f"{thread}-feed", CLICK))["duplicate"], flush=True)
                print(asyncio.run(log.record(nothing)).run_id, flush=True)
                os._exit(0)
            os.waitpid(child, 0)
        return

    async def agent(run):
        for target, argument in [(work, log), (work, log), (use_run, run)][: 3 if how == "fork" else 2]:
            worker = multiprocessing.get_context(how).Process(target=target, args=[argument])
            worker.start()
            worker.join()
        await run.step("afterwards", lambda _: 1)

    async with log:
        await log.append(f"{thread}-feed", CLICK)
        print((await log.record(agent, run_id=f"{thread}-held")).status)

if __name__ == "__main__":
    asyncio.run(main())
"""

POOL_HOST = """
import asyncio, multiprocessing, os, signal, sys, runlog

nodes, message, is_early = sys.argv[1:], {"id": "m1", "role": "user", "content": "Hello"}, False
os.register_at_fork(after_in_child=lambda: is_early and signal.raise_signal(signal.SIGTERM))
os.register_at_fork(after_in_child=lambda: signal.alarm(120))  # a failed test leaves no process

def fork(_):
    global is_early
    forks = multiprocessing.get_context("fork")
    with forks.Pool(2) as pool:
        workers = multiprocessing.active_children()
        pool.apply_async(signal.sigwait, [[signal.SIGUSR1]])
        pool.apply(abs, [1])  # so the other worker is busy
    print("pool", min(worker.exitcode for worker in workers), flush=True)
    is_early, process = True, forks.Process()  # it gets the signal before the package's hook
    process.start()
    process.join()
    print("early", process.exitcode, flush=True)

async def answer(run):
    await run.step("fork", fork)
    await run.step("next", lambda _: print("not drained", flush=True))
    os.kill(os.getpid(), signal.SIGTERM)
    await run.inbox("nothing", wait=600)

async def main():
EXAMPLE
    print("drained")

asyncio.run(main())
"""


def output_of(stage: Stage, how: str, holder: str = "") -> list[str]:
    stage.cluster.post("/v1/runs", {"runId": f"{stage.thread_id}-feed", "input": {"messages": []}})
    program = stage.cluster.folder / f"{how}_{holder}.py"
    program.write_text(f"import sys; sys.path.insert(0, {str(REPOSITORY / 'python/src')!r})\n{PROGRAM}")
    command = [sys.executable, program, stage.cluster.urls[0], stage.thread_id, how, holder]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=300, check=True).stdout.splitlines()


@pytest.mark.parametrize(("how", "holder"), [("fork", ""), ("fork", "named"), ("spawn", "")])
async def test_workers_leave_the_run_and_the_connections_to_their_parent(stage: Stage, how: str, holder: str) -> None:
    steps = ["step True"] if how == "fork" else []
    assert output_of(stage, how, holder) == [*["append False", "record lease_held"] * 2, *steps, "completed"]


@pytest.mark.parametrize("holder", ["h" * 256, "é" * 128, "h" + "🙂" * 63], ids=["ascii", "two bytes", "cut character"])
def test_the_holder_of_a_copy_fits_in_an_id(holder: str) -> None:
    copy = pickle.loads(pickle.dumps(runlog.Client("http://127.0.0.1:1", holder=holder)))
    name = copy._first_session.settings.holder
    assert len(name.encode()) <= 256
    assert name.startswith(holder[:60])


async def test_the_copies_of_a_snapshot_have_their_own_names(stage: Stage) -> None:
    lines = output_of(stage, "snapshot")
    assert lines[::2] == ["append False"] * 2
    first, second = (stage.cluster.get(f"/v1/runs/{run_id}") for run_id in lines[1::2])
    assert first["lease"]["holder"] != second["lease"]["holder"]


@pytest.mark.short
async def test_sigterm_drains_the_host_of_the_readme_and_ends_its_forks(stage: Stage) -> None:
    examples = re.findall(r"```python\n(.*?)```", (REPOSITORY / "python/README.md").read_text(), re.DOTALL)
    [example] = [re.sub("acme:chat-42|support", stage.thread_id[5:], one) for one in examples if "SIGTERM" in one]
    program = POOL_HOST.replace("EXAMPLE", textwrap.indent(example, "    "))
    command, source = [sys.executable, "-c", program, *stage.cluster.urls], REPOSITORY / "python/src"
    done = subprocess.run(command, cwd=source, stdout=subprocess.PIPE, text=True, timeout=300, check=True)
    assert done.stdout.splitlines() == ["pool -15", "early -15", "not drained", "drained"]
