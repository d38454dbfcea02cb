// Tools that hang, and loops that a timeout, a signal or an error ends, in each adapter.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { maxIterations } from "@tanstack/ai";
import { stepCountIs } from "ai";
import { recordsOf } from "../../js/tests/hosts.js";
import { startCluster } from "../../js/tests/stage.js";
import { frameworks, withWarning } from "./frameworks.js";

/**
 * @typedef {import("./frameworks.js").Agent} Agent
 * @typedef {import("@runlog/client").RecordContext} Run
 */

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls, { leaseMs: 600_000 });
});
after(async () => {
  clearInterval(alive);
  await log.close();
  await cluster.stop();
});

const never = () => /** @type {Promise<never>} */ (new Promise(() => {}));
const input = { messages: [{ id: "q", role: "user", content: "Go." }] };

/**
 * @param {(run: Run, leave: () => Promise<never>) => unknown} agent `leave` releases the run
 * @param {string} [runId]
 * @returns {Promise<any>}
 */
async function hosted(agent, runId = crypto.randomUUID()) {
  const release = new AbortController();
  const { done } = await log.record((run) => agent(run, () => (release.abort(), never())), {
    runId,
    input,
    signal: release.signal,
  });
  return { ...(await done), runId };
}

/**
 * Returns the options with which each framework gets a signal.
 * @param {AbortController} abortController
 */
const stoppable = (abortController) => ({ abortController, abortSignal: abortController.signal });

for (const [name, framework] of Object.entries(frameworks)) {
  const invoke = (/** @type {Run} */ run, /** @type {Agent} */ agent) => framework({ aiSdk, tanstack }, run, agent);

  describe(name, { concurrency: true }, () => {
    it("tells the model that a tool has timed out", async () => {
      /** @type {unknown[]} */
      let results = [];
      /** @type {AbortSignal[]} */
      const signals = [];
      const hang = (/** @type {any} */ { abortSignal }) => (signals.push(abortSignal), never());
      const { status } = await hosted((run) =>
        invoke(run, {
          plan: [["find"], ["pay"]],
          tools: { find: hang, pay: hang },
          onModel: (seen) => ({ results } = seen),
          options: { toolTimeoutMs: 20, noRepeat: ["pay"] },
        }),
      );
      assert.deepEqual(
        [status, results[1], signals.map(({ aborted }) => aborted)],
        ["completed", withWarning('{"status":"interrupted","reason":"timeout"}'), [true, true]],
      );
      assert.match(String(results[0]), /has timed out after 20 ms/);
    });

    /**
     * What hangs when the signal aborts.
     * @type {Record<string, (hang: () => unknown) => Agent>}
     */
    const hanging = {
      "a model": (hang) => ({ plan: [], tools: {}, onModel: hang }),
      "a tool": (hang) => ({ plan: [["find"]], tools: { find: hang } }),
      "one of several tools": (hang) => ({
        plan: [["find", "other"]],
        tools: { find: hang, other: never },
        options: { toolExecution: "sequential" },
      }),
      "the last tool": (hang) => ({
        plan: [["find"]],
        tools: { find: hang },
        options: { stopWhen: stepCountIs(1), agentLoopStrategy: maxIterations(1) },
      }),
    };
    for (const [what, agentOf] of Object.entries(hanging)) {
      it(`ends with its signal while ${what} hangs, and ends there on a later host`, async () => {
        let calls = 0;
        /** @type {string[]} */
        const errors = [];
        const agent = async (/** @type {Run} */ run) => {
          const stop = new AbortController();
          const given = agentOf(() => (calls++, stop.abort(new RangeError("enough")), never()));
          await invoke(run, { ...given, options: { ...given.options, ...stoppable(stop) } }).catch((error) =>
            errors.push(String(error)),
          );
          return run.step("apologize", () => "sorry");
        };
        const { runId } = await hosted((run, leave) => agent(run).then(leave));
        const { result, error } = await hosted(agent, runId);
        assert.deepEqual([error, result, calls, errors[1]], [undefined, "sorry", 1, errors[0]]);
        assert.match(errors[0], /enough/);
      });
    }

    it("fails at the same model call on a later host", async () => {
      let calls = 0;
      const agent = (/** @type {Run} */ run) =>
        invoke(run, { plan: [], tools: {}, onModel: () => Promise.reject(new Error(`no credit ${++calls}`)) }).catch(
          (error) => run.step("apologize", () => "sorry").then(() => error.message),
        );
      const { runId } = await hosted((run, leave) => agent(run).then(leave));
      assert.deepEqual([(await hosted(agent, runId)).result, calls], ["no credit 1", 1]);
    });

    it("goes on in a retry, if its signal has failed the run", async () => {
      const stop = new AbortController();
      const tools = { find: () => (stop.signal.aborted ? "found" : (stop.abort(), never())) };
      const failed = await hosted((run) => invoke(run, { plan: [["find"]], tools, options: stoppable(stop) }));
      assert.deepEqual((await recordsOf(cluster.urls[0], failed.runId)).at(-1).by, ["model#2"]);
      const { runId } = await log.retry(failed.runId);
      /** @type {unknown[]} */
      let results = [];
      const { done } = await log.record(
        (run) => invoke(run, { plan: [["find"]], tools, onModel: (seen) => ({ results } = seen) }),
        { runId },
      );
      assert.equal((await done).status, "completed");
      // The result that middleware has passed is a finished step.
      assert.match(results.join(), name.endsWith("middleware") ? /has timed out/ : /^found$/);
    });

    it("ends with the timeout of a step around it, and runs again in the next attempt", async () => {
      let calls = 0;
      const agent = { plan: [["find"]], tools: { find: () => ++calls > 1 || never() } };
      const { status, error } = await hosted((run) =>
        run.step("agent", () => invoke(run, agent).then(() => {}), {
          timeoutMs: 1000,
          retry: { attempts: Infinity, delayMs: 0 },
        }),
      );
      assert.deepEqual([status, error, calls], ["completed", undefined, 2]);
    });

    it("lets a tool defer a child that runs after a cancel", async () => {
      const agent = crypto.randomUUID();
      const cleaned = new Promise((resolve) =>
        log.serve((run) => resolve([run.input.box, run.callerStatus]), { agent }),
      );
      const { status } = await hosted((run) =>
        invoke(run, {
          plan: [["create"]],
          tools: {
            create: ({ step }) =>
              step
                .defer("remove", { box: "b1" }, { agent })
                .then(() => log.cancel(run.runId))
                .then(never),
          },
        }),
      );
      assert.deepEqual([status, await cleaned], ["cancelled", ["b1", "cancelled"]]);
    });
  });
}

it("the total time of the AI SDK ends a tool that ignores its signal, and the time for tools leaves that to the tool", async () => {
  const invoke = (/** @type {Run} */ run, /** @type {Agent["tools"]} */ tools, /** @type {object} */ timeout) =>
    frameworks["the AI SDK"]({ aiSdk, tanstack }, run, { plan: [["find"]], tools, options: { timeout } });
  for (const timeout of [{ totalMs: 500 }, { totalMs: 500, toolMs: 20 }])
    assert.equal((await hosted((run) => invoke(run, { find: never }, timeout))).status, "failed");
  const find = (/** @type {any} */ { abortSignal }) =>
    new Promise((resolve) =>
      abortSignal.aborted ? resolve("a part") : abortSignal.addEventListener("abort", () => resolve("a part")),
    );
  const { status, runId } = await hosted((run) => invoke(run, { find }, { toolMs: 20 }));
  assert.deepEqual(
    [status, (await log.history(runId)).messages.find(({ role }) => role === "tool")?.content],
    ["completed", "a part"],
  );
});
