// A run fails if nothing follows its last, failed model call.
import assert from "node:assert/strict";
import { it } from "node:test";
import { until } from "../../js/tests/stage.js";
import { adapters } from "./adapters.js";
import { cluster, mock, play, said } from "./stage.js";
import { runlog } from "@runlog/client";
import { fetchFor } from "@runlog/client/models";

/** Returns the function that asks a new model, and ignores its errors. Each status fails one request. */
function modelWith(...statuses) {
  const { url } = mock.script({ faults: statuses.map((status) => status && { status }) });
  return async (owner, content, options) => {
    const body = JSON.stringify({ model: "m", messages: [{ role: "user", content }] });
    await (await fetchFor(owner, options)(`${url}/chat/completions`, { method: "POST", body })).text();
  };
}

/** Runs an agent to its end on one host, and ends the run on another. */
async function onTwoHosts(agent) {
  const { runId } = await play((run, stop) => agent(run).then(stop));
  return play(agent, { runId });
}

const silent = { silent: true };
const inStep = (run, ask) => run.step("chat", (step) => ask(step, "Reply."));
const inTurn =
  (...parts) =>
  async (run, ask) => {
    for (const part of parts) await part(run, ask);
  };
const reply = (run, ask) => ask(run, "Reply.");
const title = (run, ask) => ask(run, "Title.", silent);

/** Makes a call that fails only after another one has finished. */
const during = (other) => async (run, ask) => {
  const otherEnded = Promise.withResolvers();
  const fetch = () => otherEnded.promise.then(() => new Response("{}", { status: 401 }));
  await Promise.all([ask(run, "Reply, too.", { fetch }), other(run, ask).then(otherEnded.resolve)]);
};

/** The faults of the model, the agent, and how its run ends. */
const cases = {
  "alone in the agent": [[401], reply, "failed"],
  "alone in a step": [[401], inStep, "failed"],
  "after a good reply": [[null, 401], inTurn(reply, inStep), "failed"],
  "before a silent call that fails": [[401, 401], inTurn(reply, title), "failed"],
  "before a silent call that succeeds": [[401], inTurn(reply, title), "failed"],
  "that is silent": [[null, 401], inTurn(reply, title), "completed"],
  "that is silent, in a step": [[401], (run, ask) => run.step("title", (step) => title(step, ask)), "completed"],
  "before another model's reply": [[401], inTurn(reply, (run, ask) => ask(run, "Again.")), "completed"],
  "beside another model's reply": [[], during(reply), "completed"],
  "beside a silent call": [[], during(title), "failed"],
  "before a step": [[401], inTurn(inStep, (run) => run.step("alert", () => {})), "completed"],
  "before a text of its own step": [
    [401],
    (run, ask) => run.step("chat", (step) => reply(step, ask).then(() => step.text("Sorry."))),
    "completed",
  ],
  "before an interrupt": [[401], inTurn(reply, (run) => run.interrupt("retry")), "waiting"],
};
for (const [name, [faults, agent, status]] of Object.entries(cases)) {
  it(`a failed call ${name}: ${status}`, async () => {
    for (const host of [play, onTwoHosts]) {
      const ask = modelWith(...faults);
      const run = await host((run) => agent(run, ask));
      assert.deepEqual([run.status, run.error?.code], [status, status === "failed" ? "model_call_failed" : undefined]);
    }
  });
}

it("a result that somebody gets follows a failed call, unless it is an empty text", async (t) => {
  const log = runlog(cluster.url, { fetch });
  t.after(() => log.close());
  for (const [result, returned, status] of [
    [true, "unknown", "completed"],
    [true, "", "failed"],
    [false, "unknown", "failed"],
  ]) {
    const [ask, agent, ended] = [modelWith(401), crypto.randomUUID(), Promise.withResolvers()];
    void log.serve((run) => reply(run, ask).then(() => returned), { agent, result, onEnd: ended.resolve });
    await log.ask({}, { agent });
    assert.equal((await ended.promise).status, status);
  }
  assert.equal((await play((run) => reply(run, modelWith(401)).then(() => "unknown"))).result, "unknown");
});

it("a call that the program has aborted is no failure", async () => {
  const { url, requests } = mock.script({ faults: [{ hang: 1 }] });
  const run = await play(async (run) => {
    const controller = new AbortController();
    const init = { method: "POST", body: '{"model":"m","messages":[]}', signal: controller.signal };
    const response = fetchFor(run)(`${url}/chat/completions`, init);
    await until("the model has the request", () => requests.length > 0);
    controller.abort();
    await assert.rejects(response, { name: "AbortError" });
  });
  assert.equal(run.status, "completed");
});

it("a retry repeats the call, or fails again if it skips the step around it", async () => {
  const log = runlog(cluster.url, { fetch });
  for (const [agent, from, expected] of [
    [reply, undefined, ["completed", 1]],
    [inStep, undefined, ["failed", 0]],
    [inStep, "chat#1", ["completed", 1]],
  ]) {
    const ask = modelWith(401);
    const { runId } = await log.retry((await play((run) => agent(run, ask))).runId, { from });
    const run = await play((run) => agent(run, ask), { runId });
    assert.deepEqual([run.status, said(run).length], expected);
  }
});

for (const [name, adapter] of Object.entries(adapters)) {
  /** Returns the function that invokes a new model, and ignores its errors. */
  function invokerWith(...faults) {
    const { url, requests } = mock.script({ faults });
    const [setup, messages] = [{ api: "openai", url, charge() {} }, [{ role: "user", content: "Reply." }]];
    const ask = (run, options) => adapter(run, setup, { messages, ...options }).catch(() => {});
    return { ask, requests };
  }
  const once = (run, ask) => ask(run);

  it(`what follows a caught error of ${name} decides`, async () => {
    for (const [agent, expected] of [
      [once, ["failed", "model_call_failed"]],
      [(run, ask) => run.step("chat", () => ask(run)), ["failed", "model_call_failed"]],
      [inTurn(once, once), ["completed", undefined]],
      [inTurn(once, (run) => run.step("alert", () => {})), ["completed", undefined]],
    ]) {
      for (const host of [play, onTwoHosts]) {
        const { ask } = invokerWith({ status: 400 });
        const run = await host((run) => agent(run, ask));
        assert.deepEqual([run.status, run.error?.code], expected);
      }
    }
  });

  it(`a retry repeats the failed call of ${name}`, async () => {
    const { ask } = invokerWith({ status: 400 });
    const agent = (run) => ask(run).then(() => {});
    const { runId } = await cluster.log.retry((await play(agent)).runId);
    const run = await play(agent, { runId });
    assert.deepEqual([run.status, said(run).length], ["completed", 1]);
  });

  it(`a call of ${name} that the program has aborted is no failure`, async () => {
    const { ask, requests } = invokerWith({ hang: 1 });
    const run = await onTwoHosts(async (run) => {
      const abortController = new AbortController();
      const asked = ask(run, name === "AI SDK" ? { abortSignal: abortController.signal } : { abortController });
      if (!run.takenOver) await until("the request", () => requests.length > 0).then(() => abortController.abort());
      await asked;
    });
    assert.equal(run.status, "completed");
  });
}
