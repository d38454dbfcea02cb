// The check for the fetch of an outer scope. A process gives its warning only once, so the cases without it come first.
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { describe, it } from "node:test";
import { mock, play, said } from "./stage.js";
import { bindToRun, fetchFor } from "@runlog/client/models";

/** Returns a function that lists the warnings of a test. */
function warningsOf(t) {
  const { mock: warn } = t.mock.method(console, "warn", () => {});
  return () => warn.calls.map((call) => call.arguments[0]);
}

/** Returns the function that asks a new model. */
function modelWith() {
  const { url } = mock.script();
  return async (fetch, content = "Go.") => {
    const body = JSON.stringify({ model: "m", messages: [{ role: "user", content }] });
    await (await fetch(`${url}/chat/completions`, { method: "POST", body })).text();
  };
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
      await run.tool("c1", () => ask(fetchFor(run, { silent: true })));
      await run.step("plain", () => ask(fetchFor(run)));
    };
    const run = await play(agent);
    assert.equal(warnings().length, 1);
    assert.match(
      warnings()[0],
      /step outer#1\/inner#1, but its fetch belongs to the step outer#1 .*fetchFor\(step\).*silent/,
    );
    assert.ok(said(run).includes("assistant: Answer 3"));
  });

  it("fails the run before a tool's model replies in the chat", async () => {
    const ask = modelWith();
    const run = await play((run) => run.tool("c1", () => ask(fetchFor(run))).catch(() => {}));
    assert.deepEqual([run.status, run.error.code], ["failed", "wrong_client"]);
    assert.doesNotMatch(said(run).join(), /Answer/);
  });

  it("lets a bound job of the run begin in the context of a tool", async () => {
    const ask = modelWith();
    const run = await play(async (run) => {
      const [context, finished] = [Promise.withResolvers(), Promise.withResolvers()];
      const tool = run.tool("c1", () => (context.resolve(AsyncResource.bind((job) => job())), finished.promise));
      const inTool = await context.promise;
      await inTool(bindToRun(() => ask(fetchFor(run)), run));
      finished.resolve();
      await tool;
    });
    assert.deepEqual([run.status, said(run).includes("assistant: Answer 1")], ["completed", true]);
  });
});
