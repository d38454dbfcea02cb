"""The section "With Django" of the manual, with Postgres."""

import asyncio
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from cluster import REPOSITORY, free_ports
from postgres import Postgres
from stage import Stage, until

pytest.importorskip("django")

SECTION = (REPOSITORY / "docs/howto/your-app.md").read_text().split("\n## With Django\n")[1].split("\n## ")[0]
FILES = dict(re.findall(r"^```python\n# (\S+)\n(.*?)^```", SECTION, re.M | re.S))
APP = {
    "settings.py": """
import os
SECRET_KEY, DEBUG, INSTALLED_APPS, ROOT_URLCONF = "test", True, ["shop"], "urls"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "test"}}
DATABASES["default"]["HOST"] = os.environ["DATABASE"]
if os.environ["POOL"]:
    DATABASES["default"] |= {"OPTIONS": {"pool": True}, "CONN_HEALTH_CHECKS": True}
""",
    "urls.py": """
from django.urls import path
from shop.views import order
urlpatterns = [path("orders", order)]
""",
    "shop/__init__.py": "",
    "shop/models.py": """
from django.db import models
class Order(models.Model):
    status = models.TextField(default="new")
""",
}
# Each kind of function, more often at once than the pool has connections.
CROWD = """
import asyncio
from asgiref.sync import sync_to_async
from django.db import connection

def query(step=None):
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_sleep(0.02)")

async def reads(step):
    return len([order async for order in Order.objects.aiterator(chunk_size=1)])

async def calls_a_thread(step):
    await asyncio.to_thread(query)

ship_one = ship

async def ship(run):
    kinds = (query, reads, calls_a_thread, lambda step: Order.objects.acount(), sync_to_async(query))
    await asyncio.gather(*(run.step("crowd", fn) for fn in kinds for _ in range(6)))
    await ship_one(run)
"""


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    with Postgres() as server:
        yield server


class Shop:
    def __init__(self, stage: Stage, folder: Path, env: dict[str, str]) -> None:
        self.stage, self.folder, self.env = stage, folder, env

    def manage(self, *arguments: str, **options: Any) -> subprocess.Popen[str]:
        command = [sys.executable, "-m", "django", *arguments]
        self.stage.processes.append(subprocess.Popen(command, cwd=self.folder, env=self.env, text=True, **options))
        return self.stage.processes[-1]


@pytest.fixture(params=["", "pool"])
async def shop(request: pytest.FixtureRequest, stage: Stage, postgres: Postgres, tmp_path: Path) -> Shop:
    own = uuid.uuid4().hex  # tests share a cluster
    for name, text in (APP | FILES | {"shop/jobs.py": FILES["shop/jobs.py"] + CROWD}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text.replace('agent="', f'agent="{own}').replace('key=f"', f'key=f"{own}'))
    env = {"DJANGO_SETTINGS_MODULE": "settings", "DATABASE": postgres.folder, "POOL": request.param}
    env |= {"RUNLOG_SERVER": stage.cluster.urls[0], "PYTHONPATH": str(REPOSITORY / "python/src")}
    shop = Shop(stage, tmp_path, {**os.environ, **env})
    assert await asyncio.to_thread(shop.manage("migrate", "--run-syncdb").wait) == 0
    return shop


async def test_jobs_give_connections_back_and_outlast_a_restart(stage: Stage, shop: Shop, postgres: Postgres) -> None:
    import psycopg

    def select(query: str) -> list[Any]:
        with psycopg.connect(host=postgres.folder, user="test", dbname="postgres") as connection:
            return [value for (value,) in connection.execute(query)]

    address = f"127.0.0.1:{free_ports(1)[0]}"
    host, server = shop.manage("host"), shop.manage("runserver", "--noreload", address)

    async with httpx.AsyncClient(base_url=f"http://{address}", timeout=300, trust_env=False) as browser:

        async def order() -> str | None:
            assert (host.poll(), server.poll()) == (None, None)
            try:
                return (await browser.post("/orders")).raise_for_status().json()["run"]
            except httpx.ConnectError:
                return None

        assert await stage.status(await until(order)) == "completed"
        await asyncio.to_thread(postgres.restart)
        run_ids = await asyncio.gather(order(), order())
        assert [await stage.status(run_id) for run_id in run_ids] == ["completed"] * 2

    assert set(select("SELECT status FROM shop_order")) == {"shipped"}
    others = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid != pg_backend_pid()"
    await until(lambda: len(select(others)) <= (8 if shop.env["POOL"] else 0))
    host.terminate()
    assert await asyncio.to_thread(host.wait) == 0
