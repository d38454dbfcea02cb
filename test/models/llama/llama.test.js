// The real llama-server accepts each history, in its three formats.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, it } from "node:test";
import { Anthropic } from "@anthropic-ai/sdk";
import { fetchFor, historyFor } from "@runlog/client/models";
import { OpenAI } from "openai";
import { freePorts, kill, until } from "../../../js/tests/stage.js";
import { cluster, play, said } from "../stage.js";
import { tinyModel } from "./model.js";

const folder = mkdtempSync(join(tmpdir(), "runlog-"));
const file = join(folder, "tiny.gguf");
const port = await freePorts();
const url = `http://127.0.0.1:${port}`;
const model = crypto.randomUUID();
writeFileSync(file, tinyModel());
const grammar = 'root ::= "<think>Moon " [a-z]{6} "</think>Flöde " [a-z]{6}';
const server = spawn(
  process.env.LLAMA_SERVER,
  [
    "--model",
    file,
    "--alias",
    model,
    "--offline",
    "--host",
    "127.0.0.1",
    "--port",
    port,
    "--threads",
    1,
    "--jinja",
    "--grammar",
    grammar,
  ],
  { stdio: "ignore" },
);
after(() => kill(server).then(() => rmSync(folder, { recursive: true })));
await until("llama-server has the model", () =>
  fetch(`${url}/v1/models`).then(
    async (response) => response.ok && (await response.text()).includes(model),
    () => false,
  ),
);

const schema = { type: "object", properties: { port: { type: "string" } }, required: ["port"] };
const tool = { name: "tide", parameters: schema };
const apis = {
  openai: [
    (options) => new OpenAI(options).chat.completions,
    { tools: [{ type: "function", function: tool }], tool_choice: "required" },
  ],
  responses: [
    (options) => new OpenAI(options).responses,
    { tools: [{ type: "function", ...tool }], tool_choice: "required" },
  ],
  anthropic: [
    (options) => new Anthropic({ ...options, baseURL: url }).messages,
    { tools: [{ name: tool.name, input_schema: schema }], tool_choice: { type: "any" } },
  ],
};

/** A program adds its own instructions to the history. */
const instructed = {
  openai: ({ messages }) => ({ messages: [{ role: "system", content: "Be brief." }, ...messages] }),
  responses: (history) => ({ instructions: "Be brief.", ...history }),
  anthropic: (history) => ({ system: "Be brief.", ...history }),
};

const question = () => ({ messages: [{ id: crypto.randomUUID(), role: "user", content: "When?" }] });

/** Replies to a user message, and returns the new lines of the transcript. */
async function turn({ api, stream, named, threadId, maxChars }, more) {
  const played = await play(
    async (run) => {
      const client = apis[api][0]({
        fetch: fetchFor(run, { retry: { attempts: 1 } }),
        baseURL: `${url}/v1`,
        apiKey: "none",
      });
      const history = await historyFor(run, api, { maxChars, ...(named && { model }) });
      const answer = await client.create({ model, max_tokens: 80, stream, ...more, ...instructed[api](history) });
      if (stream) await Array.fromAsync(answer);
      for (const { id } of (await cluster.log.history(threadId)).messages.at(-1).toolCalls ?? [])
        await run.tool(id, () => "low");
    },
    { threadId, input: question() },
  );
  assert.ifError(played.error);
  return said(played).slice(1).join("\n");
}

it("the template rejects a wrong order", async () => {
  const client = apis.openai[0]({ baseURL: `${url}/v1`, apiKey: "none", maxRetries: 0 });
  const send = (...roles) => client.create({ model, messages: roles.map((role) => ({ role, content: "Hi" })) });
  await assert.rejects(send("system", "system", "user"), /an instruction is not first/);
  await assert.rejects(send("user", "user"), /the roles do not alternate/);
  await assert.rejects(send("assistant", "user"), /the roles do not alternate/);
});

for (const api of Object.keys(apis)) {
  for (const [stream, named] of [
    [false, false],
    [false, true],
    [true, false],
    [true, true],
  ]) {
    it(`${api}, ${stream ? "with" : "without"} a stream, ${named ? "with" : "without"} own replies`, async () => {
      const chat = { api, stream, named, threadId: crypto.randomUUID() };
      const words = /^reasoning: Moon \w{6}\nassistant: Flöde \w{6}$/;
      assert.match(await turn(chat), words);
      assert.match(await turn(chat, apis[api][1]), /^call: tide\{"port": ?"Kiel"\}\ntool: low$/);
      assert.match(await turn(chat), words);
      await play(() => Promise.reject(new Error("no answer")), { threadId: chat.threadId, input: question() });
      for (const maxChars of [undefined, 1800, 1500, 1300, 1000])
        assert.match(await turn({ ...chat, maxChars }), words);
    });
  }
}
