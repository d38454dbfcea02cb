// Which node gets a client's requests.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster, until } from "./stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
let leader = "";
let follower = "";
before(async () => {
  cluster = await startCluster();
  const index = (await cluster.leader()) - 1;
  [leader, follower] = [cluster.urls[index], cluster.urls[(index + 1) % 3]];
  await until("a follower that names the leader", async () => {
    const response = await fetch(`${follower}/v1/runs`, { method: "POST", body: "{}" });
    return response.headers.has("Runlog-Leader");
  });
});
after(() => cluster.stop());

/** @param {string[]} urls */
function watchedClient(urls) {
  /** @type {URL[]} */
  const requests = [];
  const unreachable = new Set();
  const log = runlog(urls, {
    fetch(url, init) {
      const request = new URL(String(url));
      requests.push(request);
      return unreachable.has(request.origin) ? Promise.reject(new TypeError("no route")) : fetch(url, init);
    },
  });
  /** Asks for a run, and returns the nodes to which that was sent. */
  async function nodesOfAsk() {
    requests.length = 0;
    await log.ask({});
    return requests.filter(({ pathname }) => pathname !== "/v1/access").map(({ origin }) => origin);
  }
  return { log, requests, unreachable, nodesOfAsk };
}

it("writes move to the leader, and tails stay and see them", async () => {
  const { log, requests, nodesOfAsk } = watchedClient([follower, leader]);
  assert.deepEqual(await nodesOfAsk(), [follower]);
  assert.deepEqual(await nodesOfAsk(), [leader]);

  const { runId, done } = await log.record(() => "done");
  await done;
  requests.length = 0;
  const types = [];
  for await (const { event } of log.tail(runId)) types.push(event.type);
  assert.equal(types.at(-1), "RUN_FINISHED");
  assert.deepEqual(
    requests.map((url) => [url.origin, url.searchParams.get("consistency")]),
    [[follower, "linearizable"]],
  );
  assert.deepEqual(await nodesOfAsk(), [leader]);
});

it("a client uses only its own addresses", async () => {
  const { nodesOfAsk } = watchedClient(cluster.urls.filter((url) => url !== leader));
  const first = await nodesOfAsk();
  assert.deepEqual(await nodesOfAsk(), first);
});

it("a client does not return to a leader that it cannot reach", async () => {
  const { unreachable, nodesOfAsk } = watchedClient([follower, leader]);
  unreachable.add(leader);
  assert.deepEqual(await nodesOfAsk(), [follower]);
  assert.deepEqual(await nodesOfAsk(), [leader, follower]);
  assert.deepEqual(await nodesOfAsk(), [follower]);
});
