// Cancels that wait for an agent without steps. test/steps has the rules for steps.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { Runlog } from "../index.js";
import { testCluster } from "../testing.js";
import { provideBinary, until } from "./stage.js";

/** @type {import("../testing.js").TestCluster} */
let cluster;
before(async () => {
  provideBinary();
  cluster = await testCluster();
});
after(() => cluster.stop());

/** @type {Record<string, (work: () => Promise<unknown>) => () => any>} */
const agents = {
  function: (work) => work,
  generator: (work) =>
    async function* () {
      yield { type: "CUSTOM", name: "begins", value: 1 };
      await work();
    },
};

for (const [agent, create] of Object.entries(agents)) {
  it(`keeps the slot of a ${agent} until the time of the cancel is over`, async () => {
    const { log } = cluster;
    const { runId } = await log.ask({}, { agent, limit: { key: agent, max: 1 } });
    /** @type {string | undefined} */
    let status;
    await new Promise(
      (begun) =>
        void log.serve(
          create(() => new Promise(begun)),
          { agent, onEnd: (end) => (status = end.status) },
        ),
    );
    await log.cancel(runId, { withinMs: 1000 });
    assert.equal(await until("the end", async () => status), "cancelled");
    assert.equal((await log.run(runId))?.lease?.state, "lapsed");
  });
}

it("keeps the slot while the run cannot be read", async (t) => {
  const agent = "unread";
  const { runId } = await cluster.log.ask({}, { agent, limit: { key: agent, max: 1 } });
  let isBusy = false;
  const log = new Runlog(cluster.url, {
    leaseMs: 5000,
    async fetch(url, init) {
      const answer = await fetch(url, init);
      if (!isBusy || !String(url).includes(`/runs/${runId}?`)) return answer;
      isBusy = false;
      return Response.json(
        { status: 503, code: "unavailable" },
        { status: 503, headers: { "Content-Type": "application/problem+json", "Retry-After": "5" } },
      );
    },
  });
  t.after(() => log.close());
  await new Promise((begun) => void log.serve(() => new Promise(begun), { agent }));
  isBusy = true;
  await cluster.log.cancel(runId, { withinMs: 1000 });
  await until("the end", async () => (await cluster.log.run(runId))?.ended);
  assert.equal((await cluster.log.run(runId))?.lease?.state, "lapsed");
});
