"""The queues that a program writes by hand."""

import asyncio
import queue
import threading
from concurrent.futures import Future
from typing import Any


class Workers:
    """A task and a thread. Each begins with its first job, and so in the context of that job's run."""

    def __init__(self) -> None:
        self.task: asyncio.Task[None] | None = None
        self.thread = threading.Thread(target=self._block, daemon=True)
        self.jobs, self.blocking_jobs = asyncio.Queue[Any](), queue.Queue[Any]()

    async def in_task(self, job: Any) -> Any:
        self.task = self.task or asyncio.create_task(self._work())
        self.jobs.put_nowait((job, result := asyncio.Queue[Any]()))
        return await result.get()

    async def in_thread(self, job: Any) -> Any:
        if not self.thread.is_alive():
            self.thread.start()
        self.blocking_jobs.put((job, result := Future[Any]()))
        return await asyncio.wrap_future(result)

    def close(self) -> None:
        self.blocking_jobs.put(None)
        if self.task:
            self.task.cancel()

    async def _work(self) -> None:
        while True:
            job, result = await self.jobs.get()
            try:
                result.put_nowait(await job())
            except Exception as error:
                result.put_nowait(str(error))

    def _block(self) -> None:
        for job, result in iter(self.blocking_jobs.get, None):
            try:
                result.set_result(job())
            except Exception as error:
                result.set_result(str(error))
