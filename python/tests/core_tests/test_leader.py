"""Which node gets a client's requests."""

from dataclasses import dataclass, field

import pytest

import runlog
from cluster import Cluster
from runlog._cluster._connections import Connections
from runlog._cluster._http import NoAnswer, Request, Response


@dataclass
class Network:
    leader: str
    follower: str
    requests: list[Request] = field(default_factory=list)
    unreachable: str = ""

    async def nodes_of_ask(self, log: runlog.Client) -> list[str]:
        self.requests.clear()
        await log.ask({}, agent="nobody")
        return [request.node for request in self.requests if request.method == "POST"]


@pytest.fixture
def network(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Network:
    index = int(cluster.http.get("/v1/cluster").json()["leader"].removeprefix("n"))
    network, send = Network(cluster.urls[index], cluster.urls[index - 1]), Connections.send

    async def watched_send(self: Connections, request: Request) -> Response:
        network.requests.append(request)
        if request.node == network.unreachable:
            raise NoAnswer("no route")
        return await send(self, request)

    monkeypatch.setattr(Connections, "send", watched_send)
    return network


async def test_writes_move_to_the_leader_and_tails_stay_and_see_them(network: Network) -> None:
    async def agent(run: runlog.Run) -> None:
        pass

    async with runlog.Client([network.follower, network.leader]) as log:
        assert await network.nodes_of_ask(log) == [network.follower]
        assert await network.nodes_of_ask(log) == [network.leader]

        await log.record(agent, run_id="led", thread_id="led-thread")
        network.requests.clear()
        async for _, event in log.follow("led-thread"):
            assert event["type"] == "RUN_STARTED"
            break
        tails = [request for request in network.requests if "/v1/threads/" in request.path]
        assert [(request.node, "=linearizable" in request.path) for request in tails] == [(network.follower, True)]

        assert [event["type"] async for _, event in log.tail("led")][-1] == "RUN_FINISHED"
        assert network.requests[-1].node == network.follower
        assert await network.nodes_of_ask(log) == [network.leader]


async def test_a_client_does_not_return_to_a_leader_that_it_cannot_reach(network: Network) -> None:
    network.unreachable = network.leader
    async with runlog.Client([network.follower, network.leader]) as log:
        assert await network.nodes_of_ask(log) == [network.follower]
        assert await network.nodes_of_ask(log) == [network.leader, network.follower]
        assert await network.nodes_of_ask(log) == [network.follower]
