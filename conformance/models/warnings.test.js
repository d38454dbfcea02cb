// The warnings about the fetch of an outer scope, and about a failed last call. A process gives each only once. So the
// cases without a warning come first, and each failure has its own status.
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { describe, it } from "node:test";
import { until } from "../../js/tests/stage.js";
import { mock, play, said } from "./stage.js";
import { fetchFor } from "@runlog/client/models";

/** Returns a function that lists the warnings of a test. */
function warningsOf(t) {
  const { mock: warn } = t.mock.method(console, "warn", () => {});
  return () => warn.calls.map((call) => call.arguments[0]);
}

/** Returns the function that asks a new model, and ignores its errors. Each status fails one request. */
function modelWith(...statuses) {
  const { url } = mock.script({ faults: statuses.map((status) => status && { status }) });
  return async (fetch, content = "Go.") => {
    const body = JSON.stringify({ model: "m", messages: [{ role: "user", content }] });
    await (await fetch(`${url}/chat/completions`, { method: "POST", body })).text();
  };
}

/** Runs an agent to its end on one host, and completes the run on another. */
async function onTwoHosts(agent) {
  const { runId } = await play((run, stop) => agent(run).then(stop));
  return play(agent, { runId });
}

describe("the fetch of an outer scope", () => {
  it("causes no warning outside the running steps of its owner, or for other requests", async (t) => {
    const warnings = warningsOf(t);
    const ask = modelWith();
    const run = await play(async (run) => {
      await ask(fetchFor(run, { fetch: fetchFor(run) }));
      await run.step("own", (step) => ask(fetchFor(step)));
      await run.step("other request", async () => (await fetchFor(run)(`${mock.script().url}/models`)).status);

      let inEndedStep;
      await run.step("ended", () => void (inEndedStep = AsyncResource.bind(ask)));
      await inEndedStep(fetchFor(run));

      // A shared queue can begin a job in the context of a parallel step, or of another run.
      const [context, finished] = [Promise.withResolvers(), Promise.withResolvers()];
      const parallel = run.step("parallel", () => (context.resolve(AsyncResource.bind(ask)), finished.promise));
      const inParallelStep = await context.promise;
      await run.step("job", (step) => inParallelStep(fetchFor(step)));
      assert.equal((await play((other) => inParallelStep(fetchFor(other)))).status, "completed");
      finished.resolve();
      await parallel;
    });
    assert.deepEqual([run.status, warnings()], ["completed", []]);
  });

  it("causes one warning, even if it is silent, and keeps its owner", async (t) => {
    const warnings = warningsOf(t);
    const ask = modelWith();
    const agent = async (run) => {
      await run.step("outer", (outer) => outer.step("inner", () => ask(fetchFor(outer, { silent: true }))));
      await run.tool("c1", () => ask(fetchFor(run)));
    };
    const run = await play(agent);
    assert.equal(warnings().length, 1);
    assert.match(
      warnings()[0],
      /step outer#1\/inner#1, but its fetch belongs to the step outer#1 .*fetchFor\(step\).*silent/,
    );
    assert.ok(said(run).includes("assistant: Answer 2"));
  });
});

describe("the last model call", () => {
  it("causes no warning after a fallback, also in a step that the new host skips", async (t) => {
    const warnings = warningsOf(t);
    for (const host of [play, onTwoHosts]) {
      const ask = modelWith(400);
      const run = await host(async (run) => {
        await ask(fetchFor(run));
        await run.step("fallback", (step) => ask(fetchFor(step)));
      });
      assert.deepEqual([run.status, warnings()], ["completed", []]);
    }
  });

  it("causes no warning if the run fails or pauses", async (t) => {
    const warnings = warningsOf(t);
    const ask = modelWith(400, 400);
    await play((run) => ask(fetchFor(run)).then(() => Promise.reject(new Error("no reply"))));
    await play((run) => ask(fetchFor(run)).then(() => run.interrupt("retry")));
    assert.deepEqual(warnings(), []);
  });

  it("causes no warning if the program has aborted it", async (t) => {
    const warnings = warningsOf(t);
    const { url, requests } = mock.script({ faults: [{ hang: 1 }] });
    const run = await play(async (run) => {
      const controller = new AbortController();
      const init = { method: "POST", body: '{"model":"m","messages":[]}', signal: controller.signal };
      const response = fetchFor(run)(`${url}/chat/completions`, init);
      await until("the model has the request", () => requests.length > 0);
      controller.abort();
      await assert.rejects(response, { name: "AbortError" });
    });
    assert.deepEqual([run.status, warnings()], ["completed", []]);
  });

  const inStep = (run, ask) => (fetchFor(run), run.step("ask", (step) => ask(fetchFor(step), "Again.")));
  const inAgent = (run, ask) => ask(fetchFor(run), "Again.");
  const cases = [
    ["in the agent", 401, play, inAgent],
    ["in a step", 402, play, inStep],
    ["on an earlier host", 403, onTwoHosts, inAgent],
    ["in a step that the new host skips", 404, onTwoHosts, inStep],
  ];
  for (const [where, status, host, fail] of cases) {
    it(`is named once if it has failed ${where}`, async (t) => {
      const warnings = warningsOf(t);
      const ask = modelWith(null, status, null, status);
      const agent = (run) => ask(fetchFor(run)).then(() => fail(run, ask));
      const [run] = [await host(agent), await host(agent)];
      const { step } = run.records.find(({ error }) => error);
      assert.deepEqual(
        [run.status, warnings().map((text) => text.split(". ")[0])],
        [
          "completed",
          [
            `runlog: run ${run.runId} has completed, but its last model call ${step} has failed with the status ${status}`,
          ],
        ],
      );
    });
  }
});
