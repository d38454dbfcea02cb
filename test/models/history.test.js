// What a history costs, and what the host does if a node cannot give it.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { it } from "node:test";
import { cluster, mock, play, recordsOf } from "./stage.js";
import { runlog } from "@runlog/client";
import { fetchFor, historyFor } from "@runlog/client/models";

const model = "m";
const question = (content) => ({ messages: [{ id: crypto.randomUUID(), role: "user", content }] });
const hello = () =>
  Response.json({ choices: [{ message: { role: "assistant", content: "Hello.", reasoning: "own" } }] });
const problem = (status, code) =>
  Response.json(
    { type: `urn:runlog:problem:${code}`, code },
    { status, headers: { "content-type": "application/problem+json" } },
  );

/** Returns an agent that sends its history to a provider. */
const asking = (provider) => async (run) => {
  const body = JSON.stringify({ model, ...(await historyFor(run, "openai", { model })) });
  await (
    await fetchFor(run, { fetch: async () => provider(body) })("http://127.0.0.1/v1/chat/completions", {
      method: "POST",
      body,
    })
  ).text();
};

/**
 * Starts a new host, and returns a function that plays a turn. That reports the round trips from the claim until the
 * model is asked. The append of the first token is one more. The requests in `together` wait for each other, so they
 * are one trip, or the turn never ends.
 */
function hostFor(t, threadId) {
  const agent = crypto.randomUUID();
  const page = runlog(cluster.url);
  let seen;
  const host = runlog(cluster.url, {
    async fetch(url, init) {
      const name = new URL(url).pathname.split("/").at(-1);
      const turn = seen;
      if (!turn || turn.prompt || /claims|lease|cancels|clock|\/events|append/.test(url)) return fetch(url, init);
      if (!turn.waiting.delete(name)) turn.trips.push(name);
      else if (turn.waiting.size > 0) await turn.all.promise;
      else turn.all.resolve(turn.trips.push("together"));
      const response = await fetch(url, init);
      const { length } = await response.clone().text();
      turn.bytes += length;
      return response;
    },
  });
  void host.serve(
    asking((prompt) => ((seen.prompt = prompt), hello())),
    { agent },
  );
  t.after(() => Promise.all([host.close(), page.close()]));
  return async (content, together = [], thread = threadId) => {
    seen = { trips: ["claim"], bytes: 0, waiting: new Set(together), all: Promise.withResolvers() };
    await page.result((await page.ask(question(content), { agent, threadId: thread })).runId);
    return seen;
  };
}

it("a later turn needs three round trips, and turn 101 on a new host four", async (t) => {
  const turn = hostFor(t, "long");
  const onNewHost = hostFor(t, "long");
  await turn("Hi.");
  assert.deepEqual((await turn("More.")).trips, ["claim", "prompt"]);
  for (let n = 3; n <= 100; n++) await turn("More. ".repeat(300));
  await onNewHost("Are you ready?", [], "another");
  const { trips, prompt } = await onNewHost("Thanks.");
  assert.deepEqual([trips, prompt.match(/"own"/g).length], [["claim", "transcript", "prompt"], 100]);
  assert.ok((await onNewHost("Bye.")).bytes < 10_000, "the host has the earlier messages");
});

for (const [size, expected] of [
  [30_000, ["claim", "together"]],
  [600_000, ["claim", "transcript", "together"]],
]) {
  it(`a turn after a photo of ${size} bytes needs ${expected.length + 1} round trips, and does not download it`, async (t) => {
    const turn = hostFor(t, `photo-${size}`);
    const value = randomBytes(size).toString("base64");
    await turn([{ type: "image", source: { type: "data", mimeType: "image/jpeg", value } }]);
    for (const content of ["Nice?", "Thanks."]) {
      const { trips, bytes, prompt } = await turn(content, ["prompt", "records"]);
      assert.deepEqual(trips, expected);
      assert.ok(prompt.includes(value) && bytes < 10_000, `${bytes} bytes`);
    }
  });
}

it("a picture that a model has made reaches another one, until that rejects it", async () => {
  const url = `data:image/png;base64,${randomBytes(6000).toString("base64")}`;
  const threadId = "picture";
  const hadPicture = [];
  const picture = {
    type: "ACTIVITY_SNAPSHOT",
    messageId: "fox",
    activityType: "file",
    content: { type: "file", mediaType: "image/png", url },
  };
  await play((run) => run.step("draw", (step) => step.emit(picture)), { threadId, input: question("Draw a fox.") });
  const agent = asking(
    (prompt) => (
      hadPicture.push(prompt.includes(url)),
      hadPicture.at(-1) ? Response.json({ error: { message: "no image input" } }, { status: 400 }) : hello()
    ),
  );
  for (const content of ["What is it?", "Hello?"]) await play(agent, { threadId, input: question(content) });
  assert.deepEqual(hadPicture, [true, false]);
});

it("a retry and the run after it get a reply whose record refers to its events", async (t) => {
  const log = runlog(cluster.url);
  const agent = crypto.randomUUID();
  const prompts = [];
  const text = JSON.stringify({ text: "long ".repeat(250_000) });
  const message = {
    reasoning: "own",
    tool_calls: [{ id: "save:0", type: "function", function: { name: "save", arguments: text } }],
  };
  const ask = asking((prompt) => (prompts.push(prompt) === 1 ? Response.json({ choices: [{ message }] }) : hello()));
  let runs = 0;
  void log.serve(async (run) => (await ask(run), assert.notEqual(++runs, 2)), { agent, onEnd() {} });
  t.after(() => log.close());
  const turn = async () => (await log.ask(question("Save."), { agent, threadId: agent })).runId;
  const first = await turn();
  await log.result(first);
  assert.ok((await recordsOf(first)).some(({ value }) => value?.["runlog.shared"]));
  const failing = await turn();
  await assert.rejects(log.result(failing));
  await log.result((await log.retry(failing)).runId);
  await log.result(await turn());
  assert.deepEqual(
    prompts.map((prompt) => prompt.split('"own"').length - 1),
    [0, 1, 2],
  );
});

it("thinking is sent only with its system prompt", async (t) => {
  const log = runlog(cluster.url);
  const agent = crypto.randomUUID();
  const claude = mock.script({ turns: [{ reasoning: "Hm.", text: "Done." }] });
  void log.serve(
    async (run) => {
      const body = JSON.stringify({
        model,
        max_tokens: 9,
        system: run.input.system,
        ...(await historyFor(run, "anthropic")),
      });
      await (await fetchFor(run)(`${claude.url}/v1/messages`, { method: "POST", body })).text();
    },
    { agent },
  );
  t.after(() => log.close());
  for (const system of ["Be brief.", "Be brief.", "Be kind."])
    await log.result((await log.ask({ ...question("Go."), system }, { agent, threadId: agent })).runId);
  assert.deepEqual(
    claude.requests.map(({ body }) => JSON.stringify(body).split('"signature"').length - 1),
    [0, 1, 0],
  );
});

/** Returns the outcome of a run whose requests for a prompt get the responses of `refuse`, if it has one. */
async function historyWith(refuse) {
  const log = runlog(cluster.url, {
    fetch: async (url, init) => (String(url).includes("/prompt?") && refuse(String(url))) || fetch(url, init),
  });
  return (await log.record((run) => historyFor(run, "openai", { model }), { input: question("Hi.") })).done.finally(
    () => log.close(),
  );
}

it("a host that may not read the earlier replies gets the export and a warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  assert.equal(
    (await historyWith((url) => url.includes("model=") && problem(403, "forbidden"))).result.messages.length,
    1,
  );
  assert.match(warn.mock.calls[0].arguments[0], /Give it write/);
});
