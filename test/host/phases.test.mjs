// @ts-check
// The steps of a user of the published SDK before and after a restart, while hosts and nodes are killed. Each
// step has one minute.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { InMemorySessionPersistDriver } from "sandbox-agent";
import { Client, ask } from "./client.mjs";
import { Stage, until } from "./stage.mjs";

const stage = new Stage();
before(() => stage.start());
after(() => stage.stop());

/** @type {unknown[]} */
const unhandled = [];
process.on("unhandledRejection", (e) => unhandled.push(e));

/** @type {[string, (host: import("./stage.mjs").Host) => Promise<void>][]} */
const deaths = [
  ["the worker", (host) => host.killWorker()],
  [
    "the whole host",
    async (host) => {
      await host.kill();
      await host.start();
    },
  ],
  ["the leader", async () => stage.killNodes(await stage.cluster.leader())],
  ["a follower", async () => stage.killNodes(1 + ((await stage.cluster.leader()) % 3))],
  ["all nodes", async () => stage.killNodes(1, 2, 3)],
];

/** The agent replies to "recall" with a list in JSON. */
const isRecall = (/** @type {any} */ update) => update.content?.text?.startsWith("[");

for (const [victim, die] of deaths) {
  test(`the phases of a restart: ${victim}`, { timeout: 240_000 }, async () => {
    const host = await stage.host({ name: victim.replaceAll(" ", "-") });
    const persist = new InMemorySessionPersistDriver();
    const first = await Client.connect(host.url, { persist });
    const session = await first.session();
    assert.equal(await ask(session, "say one"), "end_turn");
    await die(host);
    assert.equal(await ask(session, "recall"), "end_turn", "the same handle answers");
    await until("the update", () => first.updates.some(isRecall));
    assert.match(first.said(), /"say one","recall"/, "and knows the conversation");

    const second = await Client.connect(host.url, { persist });
    const events = [];
    for (let cursor; ;) {
      const page = await second.sdk.getEvents({ sessionId: session.id, limit: 20, cursor });
      events.push(...page.items);
      if (!(cursor = page.nextCursor)) break;
    }
    assert.deepEqual(
      events.map((e) => e.eventIndex),
      events.map((_, i) => i + 1),
      "all events, in order",
    );
    await die(host);
    const resumed = await second.sdk.resumeSession(session.id);
    second.watch(resumed);
    assert.equal(await ask(resumed, "recall"), "end_turn", "a resumed session answers");
    await until("the update", () => second.updates.some(isRecall));
    assert.match(second.said(), /say one/, "and knows the conversation");

    const fresh = await second.session();
    assert.equal(await ask(fresh, "say three"), "end_turn");
    await second.sdk.destroySession(resumed.id);
    await second.sdk.destroySession(fresh.id);
    await first.sdk.dispose();
    await second.sdk.dispose();
    assert.deepEqual(unhandled, []);
    await host.stop();
  });
}
