// However a provider ends a reply, readers and the next prompt keep its text.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fetchFor, historyFor } from "@runlog/client/models";
import { adapters } from "./adapters.js";
import { clients } from "./libraries.js";
import { cluster, mock, play, said } from "./stage.js";

/** The endings of each API, beside the usual one. The first is the limit of tokens. */
const endings = {
  openai: ["length", "content_filter", "refusal"],
  responses: ["max_output_tokens", "content_filter", "refusal"],
  anthropic: ["max_tokens", "model_context_window_exceeded", "refusal", "pause_turn", "stop_sequence"],
  gemini: ["MAX_TOKENS", "SAFETY", "RECITATION"],
};

const requests = {
  openai: async (where, request) => (await clients.openai(where)).chat.completions.create(request),
  responses: async (where, request) => (await clients.openai(where)).responses.create(request),
  anthropic: async (where, request) => (await clients.anthropic(where)).messages.create({ ...request, max_tokens: 9 }),
  async gemini(where, { stream, ...request }) {
    const { models } = await clients.google(where);
    return stream ? models.generateContentStream(request) : models.generateContent(request);
  },
};

const withFetch =
  (stream) =>
  async (run, { api, url }) => {
    const request = { model: "m", stream, ...(await historyFor(run, api)) };
    const reply = await requests[api]({ url, fetch: fetchFor(run) }, request);
    if (stream) for await (const _ of reply);
  };

/** Plays two turns. The first has this reply, which a second host replays. */
async function chatWith(agent, api, reply) {
  const replies = [reply];
  const { url, requests } = mock.script({ turns: () => [replies.shift() ?? { text: "Later {n}" }] });
  const charged = [];
  const setup = { api, url, charge: ({ euros }) => `Paid ${charged.push(euros)}` };
  const threadId = crypto.randomUUID();
  const asking = (content) => ({ threadId, input: { messages: [{ id: crypto.randomUUID(), role: "user", content }] } });
  const { runId, error } = await play((run, stop) => agent(run, setup).then(stop), asking("Write."));
  assert.notEqual((await cluster.log.run(runId)).status, "failed", error?.stack);
  const first = await play((run) => agent(run, setup), { runId });
  const second = await play((run) => agent(run, setup), asking("Go on."));
  assert.deepEqual([first.status, second.status], ["completed", "completed"]);
  const lines = said(first).filter((line) => !line.startsWith("activity"));
  return { lines, charged, lastPrompt: JSON.stringify(requests.at(-1).body) };
}

const agents = { ...adapters, "fetchFor with a stream": withFetch(true), "fetchFor without one": withFetch(false) };
const text = "Chapter one";
const unexplained = "Refused without explanation";

for (const [name, agent] of Object.entries(agents)) {
  for (const api of Object.keys(endings)) {
    describe(`${name}, ${api}`, { concurrency: 4 }, () => {
      for (const ending of [undefined, ...endings[api]]) {
        // TanStack's adapter for Chat Completions does not read the field `refusal`.
        if (name === "TanStack AI" && api === "openai" && ending === "refusal") continue;
        it(`keeps the text before ${ending ?? "the usual end"}`, async () => {
          const { lines, lastPrompt } = await chatWith(agent, api, { text, ending });
          // Its adapter for Responses reports a refusal before the text has come.
          const kept = name === "TanStack AI" && api === "responses" && ending === "refusal" ? unexplained : text;
          assert.deepEqual(lines, ["user: Write.", `assistant: ${kept}`]);
          assert.ok(lastPrompt.includes(kept), lastPrompt);
        });
      }
      if (!(name in adapters)) return;

      const calls = [{ name: "charge", args: { euros: 300 } }];
      it("keeps the text before a call, and runs it once", async () => {
        const { lines, charged } = await chatWith(agent, api, { text, calls });
        assert.deepEqual(lines.slice(1, 4), [`assistant: ${text}`, 'call: charge{"euros":300}', "tool: Paid 1"]);
        assert.deepEqual(charged, [300]);
      });

      // Gemini sends only whole calls.
      if (api === "gemini") return;
      it("never runs a call that the limit has cut off", async () => {
        const reply = { text, calls, cutsCall: true, ending: endings[api][0] };
        const { lines, charged, lastPrompt } = await chatWith(agent, api, reply);
        assert.deepEqual([lines[1], charged, lastPrompt.includes(text)], [`assistant: ${text}`, [], true]);
      });
    });
  }
}
