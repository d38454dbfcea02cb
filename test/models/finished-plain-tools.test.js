// A host that replays a run must not run a finished tool again, even if that tool is not durable.
import assert from "node:assert/strict";
import { it } from "node:test";
import { until } from "../../js/tests/stage.js";
import { cluster, mock, play, said } from "./stage.js";
import { runlog, StepFailed } from "@runlog/client";
import { bindToRun, durableTool, fetchFor } from "@runlog/client/models";
import { mayHaveOffered } from "../../js/src/models/tools/offered-tools.js";

/** A loop with one tool. The tool has a new name, because the names of durable tools last as long as the process. */
class Office {
  static #count = 0;
  name = `mail${Office.#count++}`;
  mails = 0;
  /** What the tool has returned on the last host. */
  results = [];
  send = () => `mail ${++this.mails}`;

  constructor(calls = [{ to: "Ann" }]) {
    const turns = [{ calls: calls.map((args) => ({ name: this.name, args })) }, { text: "Reply {n}" }];
    this.model = mock.script({ turns });
  }

  async loop(owner, { tool = this.send, offered = this.name, ...options } = {}) {
    const tools = [{ type: "function", function: { name: offered } }];
    const messages = [{ role: "user", content: "Go" }];
    this.results = [];
    for (;;) {
      const init = { method: "POST", body: JSON.stringify({ model: "m", messages, tools }) };
      const response = await fetchFor(owner, options)(`${this.model.url}/chat/completions`, init);
      const { message } = (await response.json()).choices[0];
      if (!message.tool_calls) return;
      messages.push(message);
      for (const { id, function: called } of message.tool_calls) {
        this.results.push(await tool(JSON.parse(called.arguments), { toolCallId: id }));
        messages.push({ role: "tool", tool_call_id: id, content: this.results.at(-1) });
      }
    }
  }

  /** Returns the options of a loop whose tool is durable. */
  wrapped(run, { passesId = true } = {}) {
    const tool = bindToRun(durableTool(this.name, this.send), run);
    return { tool: passesId ? tool : (args) => tool(args) };
  }
}

/** Runs an agent to its end on one host, and then again on another. */
async function takenOver(agent) {
  const { runId, status } = await play(async (run, stop) => (await agent(run), stop()));
  assert.equal(status, "released");
  return play(agent, { runId });
}

const retried = async ({ runId }, agent) => play(agent, { runId: (await cluster.log.retry(runId)).runId });

for (const passesId of [true, false]) {
  it(`a new host fails, and a retry returns the result after the tool is wrapped, with id: ${passesId}`, async () => {
    const office = new Office([{ to: "Ann" }, { to: "Bob" }]);
    const failed = await takenOver((run) => office.loop(run).catch(() => {}));
    assert.deepEqual([failed.status, failed.events.at(-1).code], ["failed", "tool_not_durable"]);
    const failedAgain = await retried(failed, (run) => office.loop(run));
    assert.equal(failedAgain.error.code, "tool_not_durable");

    const retry = await retried(failedAgain, (run) => office.loop(run, office.wrapped(run, { passesId })));
    assert.deepEqual([retry.status, office.results, office.mails], ["completed", ["mail 1", "mail 2"], 2]);
    assert.deepEqual([said(retry), office.model.requests.length], [[], 2]);
  });
}

it("a tool that is wrapped before the takeover returns its result, too", async () => {
  const office = new Office();
  const run = await takenOver((run) => office.loop(run, run.takenOver ? office.wrapped(run) : {}));
  assert.deepEqual([run.status, office.results, office.mails], ["completed", ["mail 1"], 1]);
});

it("a wrapped tool fails the run if its arguments do not show which result is its own", async () => {
  const office = new Office([{ to: "Ann" }, { to: "Bob" }]);
  const run = await takenOver((run) => {
    if (!run.takenOver) return office.loop(run);
    const { tool } = office.wrapped(run);
    return office.loop(run, { tool: ({ to }) => tool({ address: `${to}@example.com` }) });
  });
  assert.deepEqual([run.error.code, office.mails], ["ambiguous_call", 2]);
});

it("a wrapped tool throws a stored failure", async () => {
  const { url } = mock.script({ turns: [{ calls: [{ id: "c1", name: "fax", args: {} }] }, { text: "Reply {n}" }] });
  const send = (run, ...messages) =>
    fetchFor(run)(`${url}/messages`, { method: "POST", body: JSON.stringify({ model: "m", messages }) });
  const question = { role: "user", content: "Go" };
  const call = { role: "assistant", content: [{ type: "tool_use", id: "c1", name: "fax", input: {} }] };
  const result = { type: "tool_result", tool_use_id: "c1", content: "no paper", is_error: true };
  const fax = durableTool("fax", () => "sent");
  const run = await takenOver(async (run) => {
    await send(run, question);
    if (run.takenOver) await assert.rejects(bindToRun(fax, run)({}), new StepFailed("no paper"));
    await send(run, question, call, { role: "user", content: [result] });
  });
  assert.ifError(run.error);
});

it("the first host completes, but one that continues after a wait fails", async (t) => {
  const office = new Office();
  assert.equal((await play((run) => office.loop(run))).status, "completed");

  const log = runlog(cluster.url);
  t.after(() => log.close());
  const agent = crypto.randomUUID();
  const { runId } = await log.ask({}, { agent, threadId: agent, keepWaiting: true });
  const waits = async (run) => {
    if (run.runId !== runId) return;
    await office.loop(run);
    await run.inbox("more", { waitMs: 3_600_000 });
  };
  log.serve(waits, { agent, onEnd() {} }).catch(() => {});
  await until("the run waits", async () => (await log.run(runId)).wait?.for === "message");
  const messages = [{ id: "u1", role: "user", content: "More" }];
  await log.ask({ messages }, { agent, threadId: agent, onBusy: "enqueue" });
  await until("the run has ended", async () => (await log.run(runId)).ended);
  assert.deepEqual([(await log.run(runId)).error?.code, office.mails], ["tool_not_durable", 2]);
});

it("a host fails inside an unfinished step, and skips a finished one", async () => {
  const unfinished = new Office();
  const agent = (run, stop) => run.step("loop", async (step) => (await unfinished.loop(step), stop()));
  const failed = await play(agent, { runId: (await play(agent)).runId });
  assert.deepEqual([failed.error.code, unfinished.mails], ["tool_not_durable", 1]);

  const finished = new Office();
  const run = await takenOver((run) => run.step("loop", (step) => finished.loop(step)));
  assert.deepEqual([run.status, finished.mails], ["completed", 1]);
});

/** Returns an agent whose step fails once after its loop, and then makes another attempt. */
const withSecondAttempt = (office, optionsOf = () => ({})) => {
  const attempt = async (step) => {
    await office.loop(step, optionsOf(office, step));
    assert.equal(step.attempt, 2);
  };
  return (run) => run.step("loop", attempt, { retry: { attempts: 3, delayMs: 1 } });
};

it("the next attempt of a step fails, and a retry returns the result after the tool is wrapped", async () => {
  const office = new Office();
  const failed = await play(withSecondAttempt(office));
  assert.deepEqual([failed.events.at(-1).code, office.mails], ["tool_not_durable", 1]);

  const retry = await retried(failed, (run) => run.step("loop", (step) => office.loop(step, office.wrapped(step))));
  assert.deepEqual([retry.status, office.results, office.mails], ["completed", ["mail 1"], 1]);
});

const passing = {
  "a listed name": (office) => ({ mayRepeat: [office.name] }),
  "a name that the request did not offer": () => ({ offered: "other", tool: () => "no such tool" }),
  "a call with run.tool": (office, run) => ({ tool: (_, { toolCallId }) => run.tool(toolCallId, office.send) }),
  "a declined call of a durable tool": (office, run) => ({ ...office.wrapped(run), tool: () => "declined" }),
};
for (const [what, optionsOf] of Object.entries(passing)) {
  it(`a retry and its takeover pass ${what}`, async () => {
    const office = new Office();
    const agent = (run) => office.loop(run, optionsOf(office, run));
    const failed = await play((run) => agent(run).then(() => assert.fail("for the retry")));
    const { runId } = await cluster.log.retry(failed.runId);
    assert.equal((await play((run, stop) => agent(run).then(stop), { runId })).status, "released");
    assert.equal((await play(agent, { runId })).status, "completed");
  });

  it(`the next attempt of a step passes ${what}`, async () => {
    assert.ifError((await play(withSecondAttempt(new Office(), optionsOf))).error);
  });
}

it("mayRepeat takes only a list of names", async () => {
  const { error } = await play((run) => {
    for (const mayRepeat of ["mail", true, [1]]) assert.throws(() => fetchFor(run, { mayRepeat }), /mayRepeat/);
  });
  assert.ifError(error);
});

it("a name counts as offered unless the request lists all tools without it", () => {
  const other = { type: "function", name: "other" };
  const mail = { type: "function", name: "mail" };
  const offering = [
    {},
    { tools: [{ type: "custom", custom: { name: "mail" } }, other] },
    { functions: [other, mail] },
    { tools: [{ functionDeclarations: [other, mail] }] },
    { tools: [{ type: "namespace", name: "office", tools: [mail] }] },
    { tools: [other], input: [{ type: "tool_search_output", tools: [mail] }] },
    { tools: [{ type: "tool_search" }], previous_response_id: "r1" },
    { tools: [other], prompt: { id: "p1" } },
  ];
  const lacking = [{ tools: [other], previous_response_id: "r1" }, { tools: [{ functionDeclarations: [other] }] }];
  assert.deepEqual(
    [...offering, ...lacking].filter((body) => mayHaveOffered(body, "mail")),
    offering,
  );
});

it("a result that is too large is withheld, and a new host does not run its tool again", async () => {
  const office = new Office();
  const run = await takenOver((run) => office.loop(run, { tool: () => office.send().padEnd(17 << 20) }));
  assert.deepEqual([run.error.code, office.mails], ["tool_not_durable", 1]);
  const results = run.messages.filter(({ role }) => role === "tool").map(({ content }) => JSON.parse(content).status);
  assert.deepEqual(results, ["withheld"]);
});
