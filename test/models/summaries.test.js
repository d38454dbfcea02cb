// A summary never makes a chat worse. Each drawn chat is played with and without `summarize`. CHATS=20 plays so many
// seeds with each theme and agent, from the seed FIRST on.
//
// A drawn chat has PDFs, photos, voice, screenshots, reasoning, built-in tools and long loops in real sizes. It runs
// with and without `summarize`, in each format of `historyFor` and with the AI SDK. The scripted models count tokens
// and bytes themselves, and reject missing reasoning and invalid signatures. `aboveChars` is half of their context, and
// these laws hold:
//
//   - A turn that succeeds without the option also succeeds with it.
//   - Below a tenth of the model's limits, both chats send the same requests, unless the agent transforms its prompt.
//     That includes leaving out reasoning: a summary counts all of it, because the node cannot know what the agent will
//     send.
//   - If each turn is below a quarter of these limits, the chat never stops.
import assert from "node:assert/strict";
import process from "node:process";
import { it } from "node:test";
import { cluster } from "./stage.js";
import { createOpenAI } from "@ai-sdk/openai";
import { runlog } from "@runlog/client";
import { invoke } from "@runlog/client/ai-sdk";
import { fetchFor, historyFor } from "@runlog/client/models";
import { jsonSchema, simulateStreamingMiddleware, stepCountIs, streamText, wrapLanguageModel } from "ai";
import { seedOffset } from "../../js/tests/stage.js";
import { drawChat, themes } from "./chats/draw.js";
import { Model, digest, fillOf, limits, providers } from "./chats/providers.js";

/** The models are functions, so nothing is sent there. */
const origin = "http://model.invalid";

/** An agent that transforms its prompt sends only the end of a long result. */
const shown = (result) => (result.length > 30_000 ? result.slice(-1000) : result);

function withOwnLoop(format) {
  const provider = providers[format];
  async function answer(run, model) {
    const { [provider.list]: prompt } = await historyFor(run, format, { model: "m" });
    const send = fetchFor(run, { fetch: model.fetch, retry: { attempts: 1 } });
    for (;;) {
      const response = await send(origin + provider.path, {
        method: "POST",
        body: JSON.stringify({ model: "m", max_tokens: 1000, [provider.list]: prompt }),
      });
      const body = await response.json();
      const { call } = model;
      assert.ok(response.ok, body.error?.message);
      if (!call) return;
      prompt.push(...provider.added(body), provider.result(call.id, shown(await run.tool(call.id, () => call.result))));
    }
  }
  return { provider, answer };
}

const agents = {
  ...Object.fromEntries(Object.keys(providers).map((format) => [format, withOwnLoop(format)])),
  "ai-sdk": {
    provider: providers.responses,
    rejects: "audio",
    async answer(run, model) {
      const openai = createOpenAI({ apiKey: "none", baseURL: `${origin}/v1`, fetch: model.fetch });
      const read = {
        inputSchema: jsonSchema({ type: "object" }),
        execute: () => model.call.result,
        toModelOutput: ({ output }) => ({ type: "text", value: shown(output) }),
      };
      const streaming = wrapLanguageModel({ model: openai("gpt-5"), middleware: simulateStreamingMiddleware() });
      await invoke(run, streamText, {
        model: streaming,
        onError() {},
        tools: { read, web_search: openai.tools.webSearch() },
        stopWhen: stepCountIs(20),
      });
    },
  },
};

/** Returns the model and the error of each turn, and the number of summaries. */
async function play({ provider, answer, rejects }, chat, summarizes) {
  const log = runlog(cluster.url, { leaseMs: 120_000 });
  const id = crypto.randomUUID();
  const turns = [];
  let summaries = 0;
  const summarize = {
    aboveChars: (limits.tokens * 4) / 2,
    write(messages) {
      assert.ok(fillOf(JSON.stringify(messages)) <= 1, "the input of the summary is too long");
      return `Summary ${++summaries} of ${digest(messages)}`;
    },
  };
  let ended;
  const served = log.serve((run) => answer(run, turns.at(-1).model), {
    agent: id,
    onEnd: (end) => ended.resolve(end),
    ...(summarizes && { summarize }),
  });
  try {
    for (const [n, turn] of chat.entries()) {
      ended = Promise.withResolvers();
      turns.push({ model: new Model(provider, turn, n) });
      const content = [{ type: "text", text: `Message ${n}` }, ...turn.files.filter(({ type }) => type !== rejects)];
      await log.ask({ messages: [{ id: `u${n}`, role: "user", content }] }, { threadId: id, agent: id });
      turns[n].error = (await ended.promise).error;
    }
  } finally {
    await Promise.all([log.close(), served]);
  }
  return { turns, summaries };
}

/** Returns the part of the limits that one turn takes as its agent sends it. */
const fillOfTurn = ({ files, results, thinks, says }) =>
  fillOf([files, results.map(shown), " ".repeat(thinks + says + 300 * results.length)]);

async function checkLaws(agent, chat) {
  assert.ok(
    chat.every((turn) => fillOfTurn(turn) < 1 / 4),
    "each drawn turn is small",
  );
  const plain = await play(agent, chat, false);
  const short = await play(agent, chat, true);
  let isSmall = true;
  for (const [n, { model, error }] of short.turns.entries()) {
    const without = plain.turns[n];
    const where = `after ${chat
      .slice(0, n + 1)
      .map(({ kind }) => kind)
      .join(", ")}`;
    assert.ok(!error || without.error, `${where}, only the chat with summaries fails: ${error}`);
    assert.ok(!error, `${where}, the chat stops: ${error}`);
    isSmall &&= without.model.fill < 1 / 10 && !chat[n].transforms;
    if (isSmall) assert.deepEqual(model.requests, without.model.requests, `${where}, a small chat has other requests`);
  }
  assert.ok(short.summaries > 0, "the chat has needed a summary");
}

const { CHATS, FIRST = seedOffset + 1 } = process.env;

/** The agents that play each theme without CHATS. */
const quick = { work: Object.keys(agents), tools: ["ai-sdk"], photos: [] };

for (let seed = Number(FIRST); seed < Number(FIRST) + Number(CHATS ?? 1); seed++) {
  for (const theme of Object.keys(themes)) {
    for (const [name, agent] of Object.entries(agents)) {
      if (CHATS || quick[theme].includes(name))
        it(`seed ${seed}: ${theme} with ${name}`, () => checkLaws(agent, drawChat(`${seed} ${name}`, theme)));
    }
  }
}
