"""The package tells a node its level, so that the node need not guess its version."""

from proxy import proxy

import runlog
from cluster import Cluster


async def test_requests_have_the_level_of_the_nodes(cluster: Cluster) -> None:
    sent: set[str | None] = set()
    with proxy(cluster.urls[0], lambda *_: None, lambda _, headers: sent.add(headers["Runlog-Client-Level"])) as url:
        async with runlog.Client(url) as log:
            assert [schedule async for schedule in log.schedules(prefix="absent")] == []  # waits for a level
    assert sent == {str(cluster.http.get("/v1/cluster").json()["level"])}
