// A read with `live: false` gives all events or throws, also if its node stops or its run is deleted.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { wasDeleted } from "../src/cluster/deleted-thread-check.js";
import { Nodes } from "../src/cluster/nodes.js";
import { afterEarlierHosts } from "../src/event-sources/takeover-continuation.js";
import { checkedClient, checkedNodes } from "./level-checked.js";
import { startCluster, until } from "./stage.js";

/** The events of a run. Together they are larger than the buffers between a node and its reader. */
const count = 100;
const padding = { type: "CUSTOM", name: "padding", value: "x".repeat(250_000) };

describe("a read that is not live", () => {
  /** @type {import("./stage.js").Cluster} */
  let cluster;
  before(async () => void (cluster = await startCluster()));
  after(() => cluster.stop());

  /**
   * @param {string} runId
   * @param {object} last its last event
   */
  async function writeLongRun(runId, last) {
    const writer = new Nodes(cluster.urls);
    for (const [n, event] of [{ type: "RUN_STARTED" }, ...Array(count - 2).fill(padding), last].entries()) {
      // An election can make it repeat a request.
      const headers = { "Producer-Id": "test", "Producer-Epoch": "0", "Producer-Seq": String(n) };
      await writer.json(`/v1/runs/${runId}/events`, { method: "POST", json: [event], headers });
    }
  }

  /**
   * Returns a `fetch` that acts when the first response has begun, and before anybody reads it.
   * @param {() => Promise<unknown>} act
   */
  function fetchWith(act) {
    /** @type {Promise<unknown> | undefined} */
    let acted;
    return /** @type {typeof fetch} */ (
      async (...request) => {
        const response = await fetch(...request);
        await (acted ??= act());
        return response;
      }
    );
  }

  /** Resolves when the node has begun to stop. It starts again by itself. */
  async function stopFirstNode() {
    process.kill(/** @type {number} */ (cluster.pidOf(1)), "SIGTERM");
    await until("a node that stops", async () => !(await isFirstNodeReady()));
  }
  const isFirstNodeReady = () =>
    fetch(`${cluster.urls[0]}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );

  for (const [kind, last] of Object.entries({ ended: { type: "RUN_FINISHED" }, open: padding })) {
    it(`tail gives all events of an ${kind} run whose node stops`, async () => {
      await writeLongRun(kind, last);
      await until("a ready node", isFirstNodeReady);
      const offsets = [];
      for await (const { offset } of checkedClient(cluster.urls, { fetch: fetchWith(stopFirstNode) }).tail(kind, {
        live: false,
      }))
        offsets.push(offset);
      assert.deepEqual(offsets, [...Array(count).keys()]);
    });
  }

  it("a takeover finds the open message at the end of a run whose node stops", async () => {
    await writeLongRun("taken", { type: "TEXT_MESSAGE_START", messageId: "half" });
    await until("a ready node", isFirstNodeReady);
    const source = (async function* () {
      yield { type: "RUN_FINISHED" };
    })();
    const hold = /** @type {any} */ ({ runId: "taken", epoch: 2 });
    const events = [];
    for await (const event of afterEarlierHosts(
      source,
      checkedNodes(cluster.urls, { fetch: fetchWith(stopFirstNode) }),
      hold,
      "taken",
    ))
      events.push(event);
    assert.deepEqual(events, [{ type: "TEXT_MESSAGE_END", messageId: "half" }, { type: "RUN_FINISHED" }]);
  });

  it("tail throws if the run is deleted", async () => {
    await writeLongRun("deleted", { type: "RUN_FINISHED" });
    await until("a ready node", isFirstNodeReady);
    const log = checkedClient(cluster.urls, {
      fetch: fetchWith(() => new Nodes(cluster.urls).json("/v1/runs/deleted", { method: "DELETE" })),
    });
    await assert.rejects(
      async () => {
        for await (const _ of log.tail("deleted", { live: false }));
      },
      { code: "run_deleted" },
    );
  });
});

it("a thread does not count as deleted because a node stops while it waits for a leader", async () => {
  const bodies = ["retry: 1000\n\n:\n\n", 'retry: 1000\n\nid: c0.2\ndata: {"type":"RUN_FINISHED"}\n\n'];
  const nodes = checkedNodes("http://a.test", {
    fetch: async () => new Response(bodies.shift(), { headers: { "Content-Type": "text/event-stream" } }),
  });
  assert.equal(await wasDeleted(nodes, /** @type {any} */ ({ threadId: "t", cursor: "c1.0", runs: [] })), false);
});

// React Native's own fetch gives such a response.
it("a response without a stream is not the end of a run", async () => {
  const headers = new Headers({ "Content-Type": "text/event-stream" });
  const fetch = async () => /** @type {Response} */ ({ ok: true, status: 200, headers });
  await assert.rejects(checkedClient("http://127.0.0.1:1", { fetch }).tail("r").next(), {
    name: "TypeError",
    message: /option fetch/,
  });
});
