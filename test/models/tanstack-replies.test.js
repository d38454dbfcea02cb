// A later run builds its prompt from the log. It must send each reply as TanStack's own loop does, because a provider
// demands its signed reasoning and its calls back. The versions of TanStack AI put these into different chunks.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createAnthropicChat } from "tanstack-providers";
import { adapters, tanStackCores, tanStackOptions } from "./adapters.js";
import { apiKey } from "./libraries.js";
import { cluster, mock, play, said } from "./stage.js";

const calls = [{ id: "call-1", name: "charge", args: { euros: 30 } }];
const reasoning = "The card is valid.";
const thinking = (text, signature) => ({ type: "thinking", thinking: text, signature });
const reasoningItem = (id, text) => ({
  id,
  type: "reasoning",
  summary: text ? [{ type: "summary_text", text }] : [],
  encrypted_content: `sealed-${id}`,
});
const search = [
  { type: "server_tool_use", id: "srvtoolu_1", name: "web_search", input: { query: "rates" } },
  { type: "web_search_tool_result", tool_use_id: "srvtoolu_1", content: [] },
];
const longSignature = "long".repeat(50_000);

/** The replies of each API, each with the signatures that the next request must have. */
const replies = {
  anthropic: {
    "reasoning before a call": [{ reasoning }, ["signed-1"]],
    "reasoning before a text and a call": [{ reasoning, text: "One moment." }, ["signed-1"]],
    "reasoning in two blocks": [
      { before: [thinking("First this.", "signed-first")], reasoning },
      ["signed-first", "signed-1"],
    ],
    "reasoning without a text": [{ before: [thinking("", "signed-hidden")] }, ["signed-hidden"]],
    "reasoning without a text, after one with a text": [
      { before: [thinking("First this.", "signed-first"), thinking("", "signed-hidden")] },
      ["signed-first", "signed-hidden"],
    ],
    "reasoning on both sides of a text": [
      { before: [thinking("First this.", "signed-first"), { type: "text", text: "Well." }], reasoning },
      ["signed-first", "signed-1"],
    ],
    "reasoning before a search": [{ before: [thinking(reasoning, "signed-first"), ...search] }, ["signed-first"]],
    "reasoning with a long signature": [{ before: [thinking(reasoning, longSignature)] }, [longSignature]],
  },
  responses: {
    "reasoning before a call": [{ reasoning }, ["gAAAAA1"]],
    "reasoning before a text and a call": [{ reasoning, text: "One moment." }, ["gAAAAA1"]],
    "reasoning without a text": [{ before: [reasoningItem("rs_hidden")] }, ["sealed-rs_hidden"]],
    "reasoning in two items": [{ before: [reasoningItem("rs_first")], reasoning }, ["sealed-rs_first", "gAAAAA1"]],
  },
  gemini: {
    "reasoning before a call": [{ reasoning }, [btoa("signed-1")]],
    "reasoning before a text and a call": [{ reasoning, text: "One moment." }, [btoa("signed-1")]],
    "a call in two parts": [{ calls: [{ ...calls[0], args: { note: "rent" } }, ...calls] }, [btoa("signed-1")]],
  },
};

const charge = () => "Paid";
const userMessage = (content) => ({ id: crypto.randomUUID(), role: "user", content });
const promptOf = ({ body }) => body.messages ?? body.input ?? body.contents;

/** Returns a model whose first reply is this one, with a call. */
function modelWith(reply) {
  const first = [{ calls, ...reply }];
  return mock.script({ turns: () => [first.shift() ?? { text: "Done." }] });
}

/** Returns the prompt that `chat` sends after the call, without runlog. */
async function promptWithoutRunlog(api, reply) {
  const { url, requests } = modelWith(reply);
  const options = { ...tanStackOptions({ api, url, charge }), threadId: "plain", messages: [userMessage("Pay.")] };
  await Array.fromAsync(tanStackCores[api].chat(options));
  return promptOf(requests[1]);
}

/** Each plays a chat in which a second run calls the model. */
const chats = {
  async "after an approval"(setup, threadId) {
    const agent = (run) => adapters["TanStack AI"](run, { ...setup, needsApproval: true });
    await play(agent, { threadId, input: { messages: [userMessage("Pay.")] } });
    const [{ interruptId }] = await Array.fromAsync(cluster.log.interrupts({ threadId }));
    const resume = [{ interruptId, status: "resolved", payload: { approved: true } }];
    return play(agent, { threadId, input: { resume } });
  },
  async "in the next turn"(setup, threadId) {
    const agent = (run) => adapters["TanStack AI"](run, setup);
    await play(agent, { threadId, input: { messages: [userMessage("Pay.")] } });
    return play(agent, { threadId, input: { messages: [userMessage("Thanks.")] } });
  },
};

for (const [api, repliesOfApi] of Object.entries(replies)) {
  for (const [when, playChat] of Object.entries(chats)) {
    describe(`${api} gets its reply back ${when}`, { concurrency: 4 }, () => {
      for (const [name, [reply, signatures]] of Object.entries(repliesOfApi)) {
        it(name, async () => {
          const { url, requests } = modelWith(reply);
          const { status, error } = await playChat({ api, url, charge }, crypto.randomUUID());
          assert.equal(status, "completed", error?.stack);
          const prompt = promptOf(requests.at(-1));
          const missing = signatures.filter((signature) => !JSON.stringify(prompt).includes(signature));
          assert.deepEqual(missing, []);
          const expected = await promptWithoutRunlog(api, reply);
          assert.deepEqual(prompt.slice(0, expected.length), expected);
        });
      }
    });
  }
}

// Before version 1, TanStack's own loop moves all reasoning to the front. So this compares with the reply itself.
it("anthropic gets the reasoning on both sides of a search in its order", async () => {
  const before = [thinking("I need the rates.", "signed-first"), ...search];
  const { url, requests } = modelWith({ before, reasoning });
  await chats["after an approval"]({ api: "anthropic", url, charge }, crypto.randomUUID());
  const [, reply] = promptOf(requests.at(-1));
  assert.deepEqual(reply.content.slice(0, -1), [...before, thinking(reasoning, "signed-1")]);
});

describe("the transcript keeps the text of arguments", () => {
  async function callsIn(reply, fetch) {
    const { url } = modelWith(reply);
    const adapter = createAnthropicChat("m", apiKey, { baseURL: url, fetch });
    const agent = (run) => adapters["TanStack AI"](run, { api: "anthropic", url, charge }, { adapter });
    const outcome = await play(agent, { input: { messages: [userMessage("Pay.")] } });
    return said(outcome).filter((line) => line.startsWith("call:"));
  }

  it("with a number that JavaScript would round", async () => {
    // The script of the mock cannot hold such a number.
    async function withLongNumber(...request) {
      const response = await fetch(...request);
      return new Response((await response.text()).replace(":7}", ":12345678901234567890}"), response);
    }
    const reply = { calls: [{ name: "charge", args: { euros: 7 } }] };
    assert.deepEqual(await callsIn(reply, withLongNumber), ['call: charge{"euros":12345678901234567890}']);
  });

  it("that the limit of tokens has cut off", async () => {
    assert.deepEqual(await callsIn({ cutsCall: true, ending: "max_tokens" }), ['call: charge{"euros":3']);
  });
});
