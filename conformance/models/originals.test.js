// With the option `model`, the prompts of a thread are those of the SDK alone.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { mock, play } from "./stage.js";
import { durableFetch, durableTool, historyFor } from "@runlog/client/models";
import { clients } from "./libraries.js";

const { kept, rejected } = JSON.parse(readFileSync(new URL("originals.json", import.meta.url), "utf8"));
const model = "m", charge = durableTool("charge", ({ euros }) => ({ paid: euros })), asText = async (args) => JSON.stringify(await charge(args));
const calls = [{ id: "functions.charge:{n}", name: "charge", args: { euros: 5 } }, { id: `${"long".repeat(20)}{n}`, name: "charge", args: { euros: 7 } }];

/** `ask` returns the items that a program adds to its prompt for an answer, and `answer` those for the results. */
const apis = {
  openai: {
    list: "messages",
    question: (content) => ({ role: "user", content }),
    async ask(where, stream, messages) {
      const { completions } = (await clients.openai(where)).chat;
      const { message } = (await (stream ? completions.stream({ model, messages }).finalChatCompletion() : completions.create({ model, messages }))).choices[0];
      return [message];
    },
    answer: ([{ tool_calls = [] }]) => Promise.all(tool_calls.map(async (call) => ({ role: "tool", tool_call_id: call.id, content: await asText(JSON.parse(call.function.arguments)) }))),
  },
  responses: {
    list: "input",
    question: (content) => ({ role: "user", content }),
    async ask(where, stream, input) {
      const { responses } = await clients.openai(where);
      return (await (stream ? responses.stream({ model, input }).finalResponse() : responses.create({ model, input }))).output;
    },
    answer: (output) => Promise.all(output.filter(({ call_id }) => call_id).map(async (call) => ({ type: "function_call_output", call_id: call.call_id, output: await asText(JSON.parse(call.arguments)) }))),
  },
  anthropic: {
    list: "messages",
    question: (text) => ({ role: "user", content: [{ type: "text", text }] }),
    async ask(where, stream, messages) {
      const { beta } = await clients.anthropic(where), request = { model, max_tokens: 1000, messages };
      return [{ role: "assistant", content: (await (stream ? beta.messages.stream(request).finalMessage() : beta.messages.create(request))).content }];
    },
    async answer([said]) {
      const content = await Promise.all(said.content.filter(({ type }) => type === "tool_use").map(async ({ id, input }) => ({ type: "tool_result", tool_use_id: id, content: await asText(input) })));
      return content.length > 0 ? [{ role: "user", content }] : [];
    },
  },
  gemini: {
    list: "contents",
    question: (text) => ({ role: "user", parts: [{ text }] }),
    async ask(where, stream, contents) {
      const { models } = await clients.google(where), request = { model, contents };
      const chunks = stream ? await Array.fromAsync(await models.generateContentStream(request)) : [await models.generateContent(request)];
      return [{ role: "model", parts: chunks.flatMap(({ candidates }) => candidates[0].content.parts) }];
    },
    async answer([said]) {
      const parts = await Promise.all(said.parts.flatMap(({ functionCall }) => functionCall ?? []).map(async ({ id, name, args }) => ({ functionResponse: { id, name, response: { output: await charge(args) } } })));
      return parts.length > 0 ? [{ role: "user", parts }] : [];
    },
  },
};

async function loop({ ask, answer }, where, stream, prompt) {
  for (let results; results?.length !== 0; prompt.push(...results)) {
    const said = await ask(where, stream, prompt);
    prompt.push(...said);
    results = await answer(said);
  }
}

/** turn plays a run whose first host stops after all its work, and returns the result. */
async function turn(threadId, content, work) {
  const results = [], agent = async (run, stop) => results.push(await work(run)) === 1 && stop();
  const { runId, error } = await play(agent, { threadId, input: { messages: [{ id: crypto.randomUUID(), role: "user", content }] } });
  assert.equal(results.length, 1, error);
  assert.deepEqual([(await play(agent, { runId })).error, results[1]], [undefined, results[0]]);
  return results[0];
}

/** The SDKs add members with null to the result of a stream. */
const promptsOf = ({ requests }, list) => JSON.parse(JSON.stringify(requests.map(({ body }) => body[list]), (_, value) => value ?? undefined));

for (const [name, api] of Object.entries(apis)) {
  describe(`the history for a model of ${name}`, () => {
    const turns = [{ before: kept[name], reasoning: "Two items, {n}.", text: "I pay 🍕🍕🍕.", calls }, { reasoning: "More, {n}.", calls }, { reasoning: "Over, {n}.", text: "Done." }];
    const agentOf = ({ url }, stream) => async (run) => {
      const prompt = (await historyFor(run, name, { model }))[api.list];
      await loop(api, { url, fetch: durableFetch }, stream, prompt);
      return prompt;
    };

    for (const stream of [true, false]) {
      it(`gives the prompts of the SDK alone, ${stream ? "with" : "without"} a stream`, async () => {
        const alone = mock.script({ turns }), durable = mock.script({ turns }), prompt = [];
        for (const question of ["Two, please.", "Again.", "Again."]) {
          prompt.push(api.question(question));
          await loop(api, alone, false, prompt);
          await turn(`${name}-${stream}`, question, agentOf(durable, stream));
        }
        assert.equal(alone.requests.length, 9);
        assert.deepEqual(promptsOf(durable, api.list), promptsOf(alone, api.list));
      });
    }

    it("keeps the agent's own texts and the limit, and gives other models the export", async () => {
      const agent = agentOf(mock.script({ turns }), true);
      await turn(name, "old ".repeat(2000), agent);
      await turn(name, "new ".repeat(2000), async (run) => (await run.step("greet", (step) => step.text("One moment.")), agent(run)));
      await turn(name, "Thanks.", async (run) => {
        assert.deepEqual(await historyFor(run, name, { model: "other" }), await historyFor(run, name));
        const other = name === "openai" ? "gemini" : "openai";
        assert.deepEqual(await historyFor(run, other, { model }), await historyFor(run, other));
        const short = JSON.stringify(await historyFor(run, name, { model, maxChars: 6000 }));
        assert.deepEqual(short.match(/old old|One moment|functions.charge:\d/g), ["One moment", ...[4, 4, 5, 5].map((n) => `functions.charge:${n}`)]);
        await assert.rejects(historyFor(run, name, { model: { modelId: "m" } }), /the name of a model/);
      });
    });
  });
}

for (const { what, api, turn: answer, lacks, has } of rejected) {
  it(`a history leaves out ${what}`, async () => {
    const { url } = mock.script({ turns: [{ text: "Done.", ...answer }] }), threadId = crypto.randomUUID();
    await turn(threadId, "Go.", () => apis[api].ask({ url, fetch: durableFetch }, false, [apis[api].question("Go.")]));
    const history = JSON.stringify(await turn(threadId, "Go on.", (run) => historyFor(run, api, { model })));
    assert.match(history, new RegExp(has));
    assert.doesNotMatch(history, new RegExp(lacks));
  });
}
