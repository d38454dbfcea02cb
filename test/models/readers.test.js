// Seeded properties of the readers of streams, and the habits of real servers. SEEDS=1000 tries more streams.
import assert from "node:assert/strict";
import process from "node:process";
import { after, describe, it } from "node:test";
import { readReply } from "../../js/src/models/reply-reading.js";
import { rebuildBody } from "../../js/src/models/reply-rebuilding.js";
import { callsIn } from "../../js/src/models/reply-record.js";
import { readRequest } from "../../js/src/models/request-recognition.js";
import { unpackFrames } from "../../js/src/models/stream-packing.js";
import { CallMeter } from "../../js/src/usage/call-meter.js";
import { ProviderReport } from "../../js/src/usage/provider-report.js";
import { seedOffset } from "../../js/tests/stage.js";
import { startMock } from "./mock.js";

const mock = await startMock();
after(mock.stop);
const seeds = Number(process.env.SEEDS ?? 12);

const messages = [{ role: "user", content: "Go." }];
const requests = {
  chat: ["/chat/completions", { model: "m", stream: true, messages, stream_options: { include_usage: true } }],
  responses: ["/responses", { model: "m", stream: true, input: "Go.", instructions: "Be brief." }],
  anthropic: ["/messages", { model: "m", stream: true, messages }],
  gemini: ["/models/m:streamGenerateContent?alt=sse", { contents: [{ role: "user", parts: [{ text: "Go." }] }] }],
};

/** Returns a function that gives whole numbers below its argument. */
function randomOf(seed) {
  seed += seedOffset;
  return (below) => Math.floor(((seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0) / 2 ** 32) * below);
}

/** Gives a stream to the reader in pieces of the sizes that `size` returns. */
async function read(format, stream, size = () => Infinity) {
  const [path, body] = requests[format];
  const { request } = await readRequest(mock.url + path, { method: "POST", body: JSON.stringify(body) });
  const bytes = new TextEncoder().encode(stream);
  const chunks = [];
  const heard = { TEXT: "", REASONING: "", calls: [] };
  for (let at = 0; at < bytes.length; at += chunks.at(-1).length) chunks.push(bytes.subarray(at, at + size()));
  const liveEvents = { stream: ({ kind, text }) => text && (heard[kind] += text) };
  const response = new Response(ReadableStream.from(chunks), { headers: { "content-type": "text/event-stream" } });
  const meter = new CallMeter(new ProviderReport({}), ({ usage }) => (heard.usage = usage?.[0]));
  const answer = JSON.parse(JSON.stringify(await readReply(request, response, { key: "k", meter }, liveEvents)));
  heard.calls = callsIn(request, answer).map(({ name, args }) => ({ name, args: JSON.parse(args) }));
  return { answer, heard, again: (await rebuildBody(request, answer)).events.join("") };
}

async function generated(format, random) {
  const words = ["a", " ", "🍕", "\n\n", "\r", "data: ", "[DONE]", '"', "\\", "é", "\u2028", "\ud800", "{"];
  const text = () => Array.from({ length: random(30) }, () => words[random(words.length)]).join("");
  const turn = {
    reasoning: text(),
    text: text(),
    calls: Array.from({ length: random(4) }, () => ({ name: `tool${random(2)}`, args: { text: text() } })),
  };
  const [path, body] = requests[format];
  return {
    turn,
    stream: await (
      await fetch(mock.script({ turns: [turn] }).url + path, { method: "POST", body: JSON.stringify(body) })
    ).text(),
  };
}

for (const format of Object.keys(requests)) {
  describe(format, () => {
    it("is read alike in all pieces, with all line ends, and after it was rebuilt", async () => {
      for (let seed = 1; seed <= seeds; seed++) {
        const random = randomOf(seed);
        const { turn, stream } = await generated(format, random);
        const whole = await read(format, stream);
        assert.deepEqual(
          whole.heard,
          {
            TEXT: turn.text,
            REASONING: turn.reasoning,
            calls: turn.calls,
            usage: { ...whole.heard.usage, totalTokens: 120 },
          },
          `seed ${seed}`,
        );
        // With the flag m, `^` would also match after a U+2028 inside a text.
        const dressed = `\ufeff: hello\n\n${stream
          .replaceAll("\r\n", "\n")
          .replaceAll("\n\n", "\nid: 1\n\n: ping\n\n")
          .replace(/(?<=^|\n)data: \{/g, "data:{\ndata: ")}`;
        assert.deepEqual(
          await read(format, dressed.replaceAll("\n", ["\n", "\r\n", "\r"][seed % 3]), () => 1 + random(seed * 20)),
          whole,
          `seed ${seed}`,
        );
        assert.deepEqual(await read(format, stream.trimEnd()), whole, `seed ${seed}`);
        assert.deepEqual({ ...(await read(format, whole.again)), again: whole.again }, whole, `seed ${seed}`);
      }
    });

    it("gives no reply with a part missing, wherever the stream ends", async () => {
      for (let seed = 1; seed <= seeds; seed++) {
        const random = randomOf(seed);
        const { turn, stream } = await generated(format, random);
        for (const end of [
          0,
          random(stream.length),
          stream.length - random(1000),
          stream.lastIndexOf("data:", random(stream.length)),
        ]) {
          const { heard } = await read(format, stream.slice(0, Math.max(end, 0))).catch(() => ({}));
          if (heard) assert.deepEqual([heard.TEXT, heard.calls], [turn.text, turn.calls], `seed ${seed}`);
        }
      }
    });

    it("can rebuild each damaged stream that it accepts", async () => {
      const values = [null, 7, "x", [], [null], {}, true];
      for (let seed = 1; seed <= 4 * seeds; seed++) {
        const random = randomOf(seed);
        const { stream } = await generated(format, randomOf(1 + (seed % 3)));
        const damage = (name, value) =>
          name !== "" && random(150) === 0 ? structuredClone(values[random(values.length)]) : value;
        const damaged = stream.replace(
          /^data: (\{[^\r\n]*)/gm,
          (_, json) => `data: ${JSON.stringify(JSON.parse(json, damage))}`,
        );
        await read(format, damaged).catch((error) =>
          assert.doesNotMatch(error.stack ?? "", /at (async )?rebuilt/, `seed ${seed}: ${error.stack}`),
        );
      }
    });
  });
}

const sse = (...frames) => frames.map((frame) => `data: ${JSON.stringify(frame)}\n\n`).join("");
const chunk = (delta, more) => ({ id: "c", choices: [{ index: 0, delta, ...more }] });
const stop = chunk({}, { finish_reason: "stop" });
const deltaOf = async (...chunks) => (await read("chat", sse(...chunks, stop))).answer.frames[0].choices[0].delta;

describe("real servers", () => {
  it("give several calls one index, none, or no id", async () => {
    const call = (id, args, index) => chunk({ tool_calls: [{ index, id, function: { name: "f", arguments: args } }] });
    for (const chunks of [
      [call("a", "1", 0), call("b", "2", 0)],
      [call("a", "1"), call("b", "2")],
      [call("", "1"), call("", "2")],
      [call("a", "", 1), call("a", "2", 2), call("a", "1", 1)],
    ]) {
      const { heard, answer } = await read("chat", sse(...chunks, stop));
      assert.deepEqual(
        heard.calls.map(({ args }) => args),
        [1, 2],
      );
      assert.equal(new Set(answer.callIds ?? ["a", "b"]).size, 2);
    }
  });

  it("send reasoning and signatures in fields of their own", async () => {
    const detail = (more) =>
      chunk({ role: "assistant", reasoning_details: [{ type: "reasoning.text", index: 0, format: "f", ...more }] });
    assert.deepEqual(await deltaOf(detail({ text: "a" }), detail({ text: "a" }), detail({ signature: "s" })), {
      role: "assistant",
      reasoning_details: [{ type: "reasoning.text", index: 0, format: "f", text: "aa", signature: "s" }],
    });
    const signed = {
      index: 0,
      id: "a",
      function: { name: "f", arguments: "{}" },
      extra_content: { google: { thought_signature: "s" } },
    };
    assert.deepEqual(await deltaOf(chunk({ tool_calls: [signed] })), { tool_calls: [signed] });
    const thinking = (text) => ({ type: "thinking", thinking: [{ type: "text", text }] });
    assert.deepEqual(
      await deltaOf(chunk({ content: [thinking("a")] }), chunk({ content: [thinking("b")] }), chunk({ content: "c" })),
      { content: [thinking("ab"), { type: "text", text: "c" }] },
    );
  });

  it("surround a reply with the results of filters", async () => {
    const filter = { id: "", model: "", created: 0, choices: [] };
    const { answer } = await read(
      "chat",
      sse({ ...filter, prompt_filter_results: [1] }, { ...chunk({ content: "a" }), model: "m", created: 5 }, stop, {
        ...filter,
        choices: [{ index: 0, finish_reason: null }],
      }),
    );
    assert.deepEqual(answer.frames, [
      {
        id: "c",
        model: "m",
        created: 5,
        prompt_filter_results: [1],
        choices: [{ index: 0, finish_reason: "stop", delta: { content: "a" } }],
      },
    ]);
  });

  it("leave the output out of the last event", async () => {
    const item = { type: "message", content: [{ type: "output_text", text: "a" }] };
    const { heard } = await read(
      "responses",
      sse(
        { type: "response.output_item.done", output_index: 0, item },
        { type: "response.incomplete", response: { output: [] } },
      ),
    );
    assert.equal(heard.TEXT, "a");
  });

  it("repeat the instructions, which the record must lack", async () => {
    const { answer } = await read("responses", (await generated("responses", randomOf(1))).stream);
    assert.doesNotMatch(JSON.stringify([answer, await unpackFrames(answer.sent, answer.frames)]), /Be brief/);
  });

  it("block a prompt", async () => {
    const blocked = { promptFeedback: { blockReason: "SAFETY" } };
    assert.equal((await read("gemini", sse(blocked))).again, sse(blocked));
  });

  it("cannot change a prototype", async () => {
    await deltaOf(chunk(JSON.parse('{"__proto__":{"polluted":1},"constructor":{"prototype":{"polluted":1}}}')));
    await deltaOf(
      chunk({ content: "a" }),
      chunk({ content: [JSON.parse('{"type":"text","__proto__":{"polluted":1}}')] }),
    );
    assert.equal({}.polluted, undefined);
  });
});
