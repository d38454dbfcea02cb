// Cancels that wait for an agent without steps. conformance/steps has the rules for steps.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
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
  generator: (work) => async function* () {
    yield { type: "CUSTOM", name: "begins", value: 1 };
    await work();
  },
};

for (const [agent, create] of Object.entries(agents)) {
  it(`keeps the place of a ${agent} until the time of the cancel is over`, async () => {
    const { log } = cluster, { runId } = await log.ask({}, { agent, limit: { key: agent, max: 1 } });
    /** @type {string | undefined} */
    let status;
    await new Promise((begun) => void log.serve(create(() => new Promise(begun)), { agent, onEnd: (end) => (status = end.status) }));
    await log.cancel(runId, { withinMs: 1000 });
    assert.equal(await until("the end", async () => status), "cancelled");
    assert.equal((await log.run(runId))?.lease?.state, "lapsed");
  });
}
