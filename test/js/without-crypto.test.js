// The calls of a frontend in runtimes that lack Web Crypto, or a part of it. test/browser has the real browser.
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { runInNewContext } from "node:vm";
import { build } from "esbuild";
import { runlog as hostOf } from "../../js/index.js";
import { cluster } from "../../js/tests/shared-cluster.js";

const contents = `
  export { runlog } from "@runlog/client/page";
  export { chatTransport } from "@runlog/client/ai-sdk";
  export { digest } from "../../js/src/platform/digest.js";
  export { randomUUID } from "../../js/src/platform/random-ids.js";`;
const {
  outputFiles: [{ text: bundle }],
} = await build({
  stdin: { contents, resolveDir: import.meta.dirname },
  bundle: true,
  format: "iife",
  globalName: "frontend",
  write: false,
});

/** The globals that the table about React Native names. */
const needed = readFileSync(`${import.meta.dirname}/../../docs/reference/packages.md`, "utf8")
  .split("### React Native")[1]
  .split("\n## ")[0]
  .split("\n")
  .flatMap((row) => row.split("|")[1]?.match(/(?<=`)\w+(?=`)/g) ?? [])
  .filter((name) => name in globalThis);

/**
 * Loads the package in a context that has only the language, timers, and what the manual demands.
 * @param {object} [globals]
 * @param {string} [prelude]
 * @returns {any}
 */
function start(globals, prelude = "") {
  const provided = Object.fromEntries(needed.map((name) => [name, /** @type {any} */ (globalThis)[name]]));
  return runInNewContext(`${prelude}\n${bundle}\nfrontend`, {
    ...provided,
    console,
    setTimeout,
    clearTimeout,
    ...globals,
  });
}

const runtimes = {
  "plain HTTP": { crypto: { getRandomValues: crypto.getRandomValues.bind(crypto) } },
  "React Native": {},
};
const sameNumbers = "Math.random = () => 0.25; Date.now = () => 1800000000000;";

/** @param {import("../../js/index.js").ServeContext} run */
async function cashier(run) {
  if (run.input.resume) return run.step("reply", (step) => step.text("Paid"));
  await run.step("model", (step) => step.toolCall("pay-1", "pay", { euros: 30 }));
  run.interrupt("approve-1", { toolCallId: "pay-1", expects: "approval" });
}

/**
 * Returns what a transport streams for a list.
 * @param {any} transport
 * @param {string} chatId
 * @param {any[]} messages
 */
async function chunksOf(transport, chatId, messages) {
  const chunks = [];
  for await (const chunk of await transport.sendMessages({ chatId, messages })) chunks.push(chunk);
  return chunks;
}

for (const [name, globals] of Object.entries(runtimes)) {
  describe(name, () => {
    it("a digest keeps its value", async () => {
      for (const text of ["", "after\0run", "Grüße 😀", "half a pair: \ud83d", "x".repeat(100_000)]) {
        assert.equal(await start(globals).digest(text), createHash("sha256").update(text).digest("hex").slice(0, 32));
      }
    });

    it("a chat sends a file, and approves a call", async (t) => {
      const host = hostOf(cluster.urls);
      t.after(() => host.close());
      void host.serve(cashier);
      /** @type {string[]} */
      const urls = [];
      const { runlog, chatTransport } = start(globals);
      const chatId = crypto.randomUUID();
      const client = runlog(cluster.urls, {
        fetch: (/** @type {string} */ url, /** @type {RequestInit} */ init) => (urls.push(url), fetch(url, init)),
      });
      const transport = chatTransport(client);
      const file = randomBytes(6000).toString("base64");
      const question = {
        id: "m1",
        role: "user",
        parts: [
          { type: "text", text: "Pay this" },
          { type: "file", mediaType: "image/png", url: `data:image/png;base64,${file}` },
        ],
      };
      const [{ messageId }] = await chunksOf(transport, chatId, [question]);
      const call = {
        type: "tool-pay",
        toolCallId: "pay-1",
        input: { euros: 30 },
        state: "approval-responded",
        approval: { id: "approve-1", approved: true },
      };
      const chunks = await chunksOf(transport, chatId, [
        question,
        { id: messageId, role: "assistant", parts: [{ type: "step-start" }, call] },
      ]);
      assert.equal(chunks.map(({ delta }) => delta ?? "").join(""), "Paid");
      assert.ok(JSON.stringify(await client.history(chatId)).includes(file));
      assert.deepEqual(
        urls.filter((url) => url.includes("/attachments")),
        [],
        "the digest of the file is that of the node",
      );
      assert.match(await (await client.connect({ threadId: chatId, runId: "joined", messages: [] })).text(), /Paid/);
    });

    it("each ask has its own run, also if Math.random repeats itself", async () => {
      const { runlog, randomUUID } = start(globals, sameNumbers);
      const client = runlog(cluster.urls);
      const input = { nonce: crypto.randomUUID() };
      const runs = await Promise.all([1, 2, 3].map(() => client.ask(input, { agent: "nobody" })));
      assert.equal(new Set(runs.map(({ runId }) => runId)).size, 3);
      assert.match(randomUUID(), /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
    });
  });
}

it("ids come from getRandomValues wherever it exists", () => {
  const [first, second] = [1, 2].map(() => start(runtimes["plain HTTP"], sameNumbers).randomUUID());
  assert.notEqual(first, second);
});

it("users with the same weak numbers do not get each other's runs", async () => {
  assert.equal(start({}, sameNumbers).randomUUID(), start({}, sameNumbers).randomUUID());
  for (const tenant of [undefined, "acme"]) {
    for (const hasThread of [true, false]) {
      for (const user of [crypto.randomUUID(), crypto.randomUUID()]) {
        const client = start({}, sameNumbers).runlog(cluster.urls, { tenant });
        const { runId } = await client.ask({ user }, { agent: "nobody", threadId: hasThread ? user : undefined });
        const {
          value: { event },
        } = await client.tail(runId, { live: false }).next();
        assert.equal(event.input.user, user);
      }
    }
  }
});
