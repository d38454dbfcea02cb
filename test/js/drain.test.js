// A drain inside the loops of the frameworks, whose model calls and tools are steps.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { startCluster } from "../../js/tests/stage.js";
import { frameworks } from "./frameworks.js";

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
before(async () => {
  cluster = await startCluster({ single: true });
});
after(() => cluster.stop());

/**
 * Lets two hosts reply to a user message. The first one drains at a point. It returns what each host has done.
 * @param {import("./frameworks.js").Framework} framework
 * @param {string} drainsAt
 * @param {(run: import("@runlog/client").ServeContext) => Record<string, unknown>} [optionsOf] of `invoke`
 */
async function twoHosts(framework, drainsAt, optionsOf) {
  const agent = crypto.randomUUID();
  await runlog(cluster.urls).ask({ messages: [{ id: "q", role: "user", content: "Pay." }] }, { agent });
  const hosts = [];
  for (const log of [runlog(cluster.urls), runlog(cluster.urls)]) {
    /** @type {string[]} */
    const done = [];
    const reach = (/** @type {string} */ point) => {
      if (point === drainsAt) void log.drain({ withinMs: 60_000 });
      return done.push(point);
    };
    await log.serve(
      (run) =>
        framework({ aiSdk, tanstack }, run, {
          plan: [["pay"]],
          tools: { pay: () => reach("pay") },
          onModel: ({ results }) => reach(results.length === 0 ? "plan" : "answer"),
          options: { noRepeat: ["pay"], ...optionsOf?.(run) },
        }),
      { agent, idleMs: 0, onEnd: ({ status }) => void done.push(status) },
    );
    hosts.push(done.join(" "));
  }
  return hosts;
}

const expected = {
  plan: ["plan released", "pay answer completed"],
  pay: ["plan pay released", "answer completed"],
  answer: ["plan pay answer completed", ""],
};

for (const [name, framework] of Object.entries(frameworks)) {
  for (const [point, hosts] of Object.entries(expected)) {
    it(`${name}: a drain in "${point}" repeats nothing`, async () =>
      assert.deepEqual(await twoHosts(framework, point), hosts));
  }
}

it("TanStack AI: a model call finishes although middleware waits for a step", async () => {
  const hosts = await twoHosts(frameworks["TanStack AI"], "plan", (run) => ({
    middleware: [
      {
        onChunk: async (/** @type {unknown} */ _, /** @type {any} */ { type }) =>
          void (type === "TEXT_MESSAGE_CONTENT" && (await run.step("audit", () => 1))),
      },
    ],
  }));
  assert.deepEqual(hosts, expected.plan);
});
