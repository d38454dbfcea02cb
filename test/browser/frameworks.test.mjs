// The components for Vue and Svelte in examples/recipes, in a real browser and on an origin that is not secure.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, afterEach, describe, test } from "node:test";
import { stepCountIs, streamText, tool } from "ai";
import { build } from "esbuild";
import { chromium } from "playwright-core";
import { compile, compileModule } from "svelte/compiler";
import { compileScript, parse } from "vue/compiler-sfc";
import { z } from "zod";
import { invoke } from "../../js/ai-sdk.js";
import { PublicError, runlog } from "../../js/index.js";
import { install } from "../../js/tests/installed.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { insecure, launchOptions, small } from "./chromium.mjs";

/** Each `main` defines `show(threadId)`, which replaces the component as a router does. */
const frameworks = {
  vue: {
    compile: (source) => compileScript(parse(source).descriptor, { id: "chat", inlineTemplate: true }).content,
    main: `import { createApp, h, ref } from "vue";
      import Chat from "./component.js";
      const shown = ref();
      createApp(() => shown.value && h(Chat, { threadId: shown.value, key: shown.value })).mount("main");
      window.show = (threadId) => void (shown.value = threadId);`,
  },
  svelte: {
    compile: (source) => compile(source, { filename: "Chat.svelte" }).js.code,
    main: `import { mount, unmount } from "svelte";
      import Chat from "./component.js";
      let shown;
      window.show = (threadId) => {
        if (shown) unmount(shown);
        shown = mount(Chat, { target: document.querySelector("main"), props: { threadId } });
      };`,
  },
};

const bundles = new Map();
const server = createServer((request, response) => {
  const [, name, threadId] = request.url.split("/");
  if (!threadId) return response.setHeader("Content-Type", "text/javascript").end(bundles.get(name));
  response
    .setHeader("Content-Type", "text/html")
    .end(`<main></main><script src="/${name}"></script><script>show("${threadId}")</script>`);
});
await once(server.listen(0, "127.0.0.1"), "listening");
const origin = insecure(`http://127.0.0.1:${server.address().port}`);
const cluster = await startCluster({ single: true, flags: ["--origins", origin] });
const log = runlog(cluster.urls);
const recipe = (name) => readFileSync(join(import.meta.dirname, "../../examples/recipes", name), "utf8");
const { dir } = install(import.meta.dirname);
writeFileSync(join(dir, "transport.js"), recipe("transport.js").replace("http://127.0.0.1:4437", cluster.urls[0]));
for (const [name, framework] of Object.entries(frameworks)) {
  writeFileSync(join(dir, "component.js"), framework.compile(recipe(`Chat.${name}`)));
  const {
    outputFiles: [{ text }],
  } = await build({
    stdin: { contents: framework.main, resolveDir: dir },
    bundle: true,
    write: false,
    conditions: ["svelte"],
    plugins: [{ name: "runes", setup: (bundler) => bundler.onLoad({ filter: /\.svelte\.js$/ }, compileRunes) }],
  });
  bundles.set(name, text);
}

/** The SDK for Svelte is published with its runes. */
function compileRunes({ path }) {
  return { contents: compileModule(readFileSync(path, "utf8"), { filename: path }).js.code };
}

/** The requests of the model that no test has taken yet, and the orders that were refunded. */
const requests = [];
const refunds = [];
const model = {
  specificationVersion: "v3",
  provider: "test",
  modelId: "test",
  supportedUrls: {},
  doStream: async ({ prompt }) => ({
    stream: new ReadableStream({ start: (out) => void requests.push(modelRequest(prompt, out)) }),
  }),
};
const tools = {
  refund: tool({
    inputSchema: z.object({ order: z.number() }),
    needsApproval: true,
    execute: ({ order }) => (refunds.push(order), "refunded"),
  }),
};
void log.serve((run) => {
  if (run.messages.at(-1).content === "A novel") throw new PublicError("chat_too_long", "This chat is too long.");
  return invoke(run, streamText, { model, tools, stopWhen: stepCountIs(5) });
});

function modelRequest(prompt, out) {
  const id = crypto.randomUUID();
  function finish(unified, ...parts) {
    for (const part of [
      ...parts,
      { type: "finish", finishReason: { unified }, usage: { inputTokens: {}, outputTokens: {} } },
    ])
      out.enqueue(part);
    out.close();
  }
  return {
    roles: prompt.map(({ role }) => role),
    begin: (delta) =>
      [
        { type: "text-start", id },
        { type: "text-delta", id, delta },
      ].forEach((part) => out.enqueue(part)),
    add: (delta) => out.enqueue({ type: "text-delta", id, delta }),
    end: (delta) => finish("stop", { type: "text-delta", id, delta }, { type: "text-end", id }),
    refund: (order) =>
      finish("tool-calls", { type: "tool-call", toolCallId: id, toolName: "refund", input: JSON.stringify({ order }) }),
  };
}

const nextRequest = () => until("a request of the model", () => requests.shift());

const browser = await chromium.launch(launchOptions);
const session = await browser.newContext(small);
const errors = [];
session.setDefaultTimeout(120_000);
session.on("weberror", (thrown) => errors.push(String(thrown.error())));
session.on(
  "console",
  (message) =>
    message.type() === "error" && !message.text().startsWith("Failed to load") && errors.push(message.text()),
);
afterEach(async () => {
  await Promise.all(session.pages().map((tab) => tab.close()));
  assert.deepEqual(errors.splice(0), []);
});
after(async () => {
  await browser.close();
  await log.close();
  server.close();
  await cluster.stop();
});

const press = (tab, name) => tab.getByRole("button", { name }).click();

/** Waits until a tab has these messages, without the texts of their buttons. */
async function shows(tab, ...wanted) {
  const lines = () =>
    tab
      .locator("article")
      .evaluateAll((all) =>
        all.map((message) => [...message.querySelectorAll("span")].map((part) => part.textContent).join("|")),
      );
  await until("the messages", async () => JSON.stringify(await lines()) === JSON.stringify(wanted)).catch(async () =>
    assert.deepEqual(await lines(), wanted),
  );
}

async function send(tab, text) {
  await tab.getByRole("textbox").fill(text);
  await tab.getByRole("textbox").press("Enter");
}

/** Sends a message, and returns the request that the model gets. */
async function say(tab, text) {
  await send(tab, text);
  return nextRequest();
}

for (const name of Object.keys(frameworks)) {
  describe(name, () => {
    async function open(thread) {
      const tab = await session.newPage();
      await tab.goto(`${origin}/${name}/${name}-${thread}`);
      assert.equal(await tab.evaluate(() => isSecureContext), false);
      return tab;
    }

    test("a reload and a second tab resume the reply, and then show the history", async () => {
      const first = await open("reload");
      const request = await say(first, "Hello");
      request.begin("Good");
      await shows(first, "Hello", "Good");
      await first.reload();
      const second = await open("reload");
      for (const tab of [first, second]) await shows(tab, "Hello", "Good");
      request.end(" morning");
      for (const tab of [first, second]) await shows(tab, "Hello", "Good morning");
      await first.reload();
      await shows(first, "Hello", "Good morning");

      const next = await say(first, "Bye");
      assert.deepEqual(next.roles, ["user", "assistant", "user"]);
      next.begin("See");
      next.end(" you");
      for (const tab of [first, second]) await shows(tab, "Hello", "Good morning", "Bye", "See you");
    });

    test("a message during a reply waits behind it, and the reply goes on in each tab", async () => {
      const first = await open("queue");
      const second = await open("queue");
      const request = await say(first, "Count");
      const allShow = (...wanted) => Promise.all([first, second].map((tab) => shows(tab, ...wanted)));
      request.begin("1");
      await allShow("Count", "1");
      await send(first, "Spell");
      await allShow("Count", "1", "Spell");
      request.add(" 2");
      await allShow("Count", "1 2", "Spell");
      await send(second, "Thanks");
      await allShow("Count", "1 2", "Spell", "Thanks");
      await first.reload();
      request.add(" 3");
      await allShow("Count", "1 2 3", "Spell", "Thanks");
      request.end(" 4");

      const next = await nextRequest();
      next.begin("a");
      await allShow("Count", "1 2 3 4", "Spell", "a", "Thanks");
      next.end(" b");
      const last = await nextRequest();
      assert.deepEqual(last.roles, ["user", "assistant", "user", "assistant", "user"]);
      last.begin("Wel");
      last.end("come");
      await allShow("Count", "1 2 3 4", "Spell", "a b", "Thanks", "Welcome");
    });

    test("a public error is shown, also after a reload, until the next message", async () => {
      const tab = await open("error");
      const alert = tab.getByRole("alert");
      await send(tab, "A novel");
      assert.equal(await alert.textContent(), "This chat is too long.");
      await tab.reload();
      assert.equal(await alert.textContent(), "This chat is too long.");
      const request = await say(tab, "A word");
      request.begin("Ye");
      request.end("s");
      await tab.getByText("Yes").waitFor();
      assert.equal(await alert.count(), 0);
    });

    test("an approval request survives a reload, and the tool runs only after the approval", async () => {
      const tab = await open("approval");
      (await say(tab, "Refund 7")).refund(7);
      await press(tab, "Deny");
      (await nextRequest()).refund(8);
      await tab.getByText('{"order":8}').waitFor();
      await tab.reload();
      await tab.getByText('{"order":8}').waitFor();
      assert.deepEqual(refunds, []);
      await press(tab, "Approve");
      const request = await nextRequest();
      request.begin("Paid");
      await shows(tab, "Refund 7", "Paid");
      await tab.reload();
      request.end(" back");
      await shows(tab, "Refund 7", "Paid back");
      assert.deepEqual(refunds.splice(0), [8]);
    });

    test("a reply goes on while the user is in another chat, and Stop cancels it", async () => {
      const tab = await open("left");
      const threadId = `${name}-left`;
      const request = await say(tab, "Report");
      request.begin("Part 1");
      await shows(tab, "Report", "Part 1");
      await tab.evaluate((id) => window.show(id), `${name}-other`);
      await shows(tab);
      await tab.evaluate((id) => window.show(id), threadId);
      await shows(tab, "Report", "Part 1");
      const { activeRun } = await log.thread(threadId);
      assert.ok(!activeRun.cancelRequested);
      await press(tab, "Stop");
      await until("the cancel", async () => (await log.run(activeRun.runId)).status === "cancelled");
      await shows(tab, "Report", "Part 1");
    });
  });
}
