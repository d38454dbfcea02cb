// After a provider has rejected an attachment, the thread goes on, and keeps its good ones. python/tests/attachments.py
// describes the cases.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { chat } from "@tanstack/ai";
import { APICallError, DownloadError, jsonSchema, stepCountIs, streamText, tool } from "ai";
import * as aiSdk from "@runlog/client/ai-sdk";
import { fetchFor, historyFor } from "@runlog/client/models";
import * as tanstack from "@runlog/client/tanstack";
import { call, inTurn, text, unique } from "./scripted-model.js";
import { cluster, log } from "../../js/tests/shared-cluster.js";
import { say } from "./tanstack-features.js";

/**
 * @type {Record<string, Array<{ send: string, prompt: string, model?: string, error?: string, fallback?: string }>>}
 */
const cases = JSON.parse(readFileSync(new URL("../models/attachments.json", import.meta.url), "utf8"));

/**
 * @param {string} images
 * @returns {any[]}
 */
const questionOf = (images) => [
  {
    id: unique("q"),
    role: "user",
    content: images
      ? images.split(" ").map((value) => ({
          type: "image",
          source: { type: value.includes(":") ? "url" : "data", value, mimeType: "image/png" },
        }))
      : "Go on",
  },
];

/** A thread with its provider. */
class Thread {
  id = crypto.randomUUID();
  /** @type {string[]} */
  prompts = [];
  /** @type {string | undefined} */
  error;
  model = "m";

  /** @param {unknown} prompt */
  refusalOf(prompt) {
    const json = JSON.stringify(prompt, (_, value) =>
      value instanceof Uint8Array ? Buffer.from(value).toString("base64") : value,
    );
    this.prompts.push((json.match(/GOOD|BAAD|left out/g) ?? []).join(" ").replaceAll("left out", "note"));
    const error = json.includes("LOGO")
      ? undefined
      : (this.error ?? (json.includes("BAAD") ? "400 not an image" : undefined));
    return error ? { status: parseInt(error), message: error.slice(4) } : undefined;
  }

  /**
   * Returns the first prompt of a run.
   * @param {string} images
   * @param {(run: any) => Promise<unknown>} agent
   */
  async turn(images, agent) {
    this.prompts = [];
    await (
      await log.record(agent, { threadId: this.id, input: { messages: questionOf(images) } })
    ).done;
    return this.prompts[0];
  }
}

/**
 * @param {Thread} thread
 * @param {string} modelId
 * @param {any[][]} answers
 */
function modelOf(thread, modelId, ...answers) {
  const model = Object.assign(inTurn(...answers, text("fine")), { modelId });
  const answer = model.doStream;
  model.doStream = async (request) => {
    const refusal = thread.refusalOf(request.prompt);
    if (refusal)
      throw new APICallError({ message: refusal.message, statusCode: refusal.status, url: "", requestBodyValues: {} });
    return answer(request);
  };
  return model;
}

/**
 * @param {Thread} thread
 * @param {any} run
 * @param {any} [options]
 * @param {any[][]} answers
 */
const withAiSdk = (thread, run, options, ...answers) =>
  aiSdk.invoke(run, streamText, { model: modelOf(thread, thread.model, ...answers), ...options });

/**
 * @param {Thread} thread
 * @param {any} run
 * @param {string} model
 * @param {{ messages: any[] }} history
 */
async function withFetch(thread, run, model, { messages }) {
  const error =
    thread.refusalOf(messages) ??
    (model === "blind" && JSON.stringify(messages).includes("GOOD")
      ? { status: 400, message: "no images" }
      : undefined);
  const choices = [{ index: 0, message: { role: "assistant", content: "fine" }, finish_reason: "stop" }];
  const fetch = fetchFor(run, {
    fetch: async () => Response.json(error ? { error } : { choices }, { status: error?.status }),
  });
  assert.ok(
    (await fetch(`${cluster.urls[0]}/chat/completions`, { method: "POST", body: JSON.stringify({ model, messages }) }))
      .ok,
  );
}

const bytesOf = (/** @type {string} */ base64) => new Uint8Array(Buffer.from(base64, "base64"));

/**
 * @param {any[]} messages
 * @param {(data: string) => object} partOf
 */
const converted = (messages, partOf) =>
  messages.map(({ role, content }) => ({
    role,
    content: Array.isArray(content) ? content.map(({ source }) => partOf(source.value)) : content,
  }));

/** @type {Record<string, (thread: Thread, run: any, own?: any[]) => Promise<unknown>>} */
const ways = {
  "the AI SDK": async (thread, run, own) =>
    withAiSdk(thread, run, { messages: own && (await aiSdk.toModelMessages(own)) }),
  "the AI SDK with the host's prompt": async (thread, run, own) =>
    withAiSdk(thread, run, {
      messages: converted(own ?? (await run.history()).messages, (data) => ({
        type: "file",
        mediaType: "image/png",
        data: bytesOf(data),
      })),
    }),
  "TanStack AI"(thread, run, own) {
    async function* chatStream(/** @type {any} */ { messages, runId, threadId }) {
      const refusal = thread.refusalOf(messages);
      yield { type: "RUN_STARTED", runId, threadId };
      if (refusal) yield { type: "RUN_ERROR", code: String(refusal.status), message: refusal.message };
      else yield* [...say("fine"), { type: "RUN_FINISHED", finishReason: "stop", runId, threadId }];
    }
    return tanstack.invoke(
      run,
      chat,
      /** @type {any} */ ({
        adapter: { kind: "text", name: "scripted", model: thread.model, chatStream },
        messages: own,
        debug: false,
      }),
    );
  },
  async fetchFor(thread, run, own) {
    const messages = own
      ? converted(own, (data) => ({ type: "image_url", image_url: { url: `data:image/png;base64,${data}` } }))
      : (await historyFor(run, "openai", { model: thread.model })).messages;
    await withFetch(thread, run, thread.model, { messages });
  },
};

for (const [way, ask] of Object.entries(ways)) {
  describe(way, { concurrency: 4 }, () => {
    for (const [name, turns] of Object.entries(cases)) {
      it(name, async () => {
        const thread = new Thread();
        const prompts = [];
        for (const { send, model = "m", error, fallback } of turns) {
          Object.assign(thread, { model, error });
          prompts.push(
            await thread.turn(send, (run) =>
              ask(thread, run).catch((thrown) =>
                fallback ? ask(thread, run, questionOf(fallback)) : Promise.reject(thrown),
              ),
            ),
          );
        }
        assert.deepEqual(
          prompts,
          turns.map(({ prompt }) => prompt),
        );
      });
    }
  });
}

it("an attachment that comes by steering fails one run", async () => {
  const thread = new Thread();
  const execute = async () =>
    void (await log.ask({ messages: questionOf("BAAD") }, { threadId: thread.id, onBusy: "enqueue" }));
  const tools = { look: tool({ inputSchema: jsonSchema({ type: "object" }), execute }) };
  await thread.turn("GOOD", (run) =>
    withAiSdk(thread, run, { tools, steer: true, stopWhen: stepCountIs(3) }, [call("look")]),
  );
  assert.deepEqual(thread.prompts, ["GOOD", "GOOD BAAD"]);
  assert.equal(await thread.turn("", (run) => withAiSdk(thread, run)), "GOOD note");
});

it("a thread recovers after two runs in which an unclear refusal follows a reply", async () => {
  const thread = new Thread();
  const prompts = [];
  for (const images of ["GOOD", "", ""]) {
    prompts.push(
      await thread.turn(images, async (run) => {
        for (thread.error of [undefined, "400 Bad request"]) await ways.fetchFor(thread, run);
      }),
    );
  }
  assert.deepEqual(prompts, ["GOOD", "GOOD", "note"]);
});

it("attachments that the AI SDK downloads are told apart, and a link may expire", async () => {
  const thread = new Thread();
  const [good, bad] = ["GOOD", "BAAD"].map((name) => `${cluster.urls[0]}/${name}`);
  let expired = "";
  const experimental_download = async (/** @type {Array<{ url: URL }>} */ files) =>
    files.map(({ url }) => {
      if (url.href === expired) throw new DownloadError({ url: url.href, statusCode: 403, statusText: "Forbidden" });
      return { data: bytesOf(url.pathname.slice(1)), mediaType: "image/png" };
    });
  const agent = (/** @type {any} */ run, more = {}) => withAiSdk(thread, run, { experimental_download, ...more });
  await thread.turn(`${bad} ${good}`, (run) =>
    agent(run).catch(async () => agent(run, { messages: await aiSdk.toModelMessages(questionOf(good)) })),
  );
  for (let n = 0; n < 2; n++) assert.equal(await thread.turn("", agent), "note GOOD");
  expired = good;
  await thread.turn("GOOD", agent);
  assert.equal(await thread.turn("", agent), "note note GOOD");
});

for (const way of ["the AI SDK", "TanStack AI"]) {
  for (const [change, changed] of Object.entries(
    /** @type {Record<string, (messages: any[]) => any[]>} */ ({
      "adds a message": (messages) => [
        ...messages,
        ...questionOf("GOOD").map((one) => ({ ...one, content: [{ type: "text", text: "Ours" }, ...one.content] })),
      ],
      "adds texts": (messages) =>
        messages.map((one) =>
          Array.isArray(one.content) ? { ...one, content: [{ type: "text", text: "A file" }, ...one.content] } : one,
        ),
    }),
  )) {
    it(`a host of ${way} converts the files anew for each prompt, and ${change}`, async () => {
      const thread = new Thread();
      let version = 1000;
      const agent = async (/** @type {any} */ run) =>
        ways[way](
          thread,
          run,
          JSON.parse(
            JSON.stringify(changed((await run.history()).messages)).replace(/GOOD|BAAD/g, (data) => data + version++),
          ),
        );
      for (const images of ["GOOD", "BAAD"]) await thread.turn(images, agent);
      for (const images of ["GOOD", ""]) assert.match(await thread.turn(images, agent), /^GOOD note( GOOD)+$/);
    });
  }
}

it("an image of the host does not stand for a rejected one, and the host warns once", async (t) => {
  const thread = new Thread();
  const warn = t.mock.method(console, "warn", () => {});
  await thread.turn("BAAD", (run) => withAiSdk(thread, run));
  for (let n = 0; n < 2; n++)
    assert.equal(await thread.turn("", (run) => ways["the AI SDK"](thread, run, questionOf("GOOD"))), "GOOD");
  assert.equal(warn.mock.calls.filter(({ arguments: [line] }) => /leaves out/.test(line)).length, 1);
});

for (const error of [
  "400 Error while downloading LINK.",
  "403 You do not have permission to access the File 0123456789 or it may not exist.",
]) {
  it(`only the expired link goes if the agent catches ${error}`, async () => {
    const thread = new Thread();
    const link = `${cluster.urls[0]}/GOOD/files/0123456789`;
    const agent = (/** @type {any} */ run) =>
      ways.fetchFor(thread, run).catch(() => run.step("sorry", (/** @type {any} */ step) => void step.text("Sorry")));
    await thread.turn(`${link} ${link.slice(0, -1)}`, agent);
    thread.error = error.replace("LINK", link);
    await thread.turn("GOOD", agent);
    assert.equal(await thread.turn("", agent), "note GOOD GOOD");
  });
}

it("a record names few attachments, and the others count, too", async () => {
  const thread = new Thread();
  const agent = (/** @type {any} */ run) => withAiSdk(thread, run);
  await thread.turn(["BAAD", ...Array.from({ length: 99 }, (_, n) => 1000 + n)].join(" "), agent);
  assert.doesNotMatch(await thread.turn("", agent), /BAAD/);
});

it("records without names count for all attachments", async () => {
  const thread = new Thread();
  await thread.turn("GOOD", (run) => run.step("model", (/** @type {any} */ step) => void step.text("fine")));
  await thread.turn("BAAD", (run) =>
    run.step("model", () => Promise.reject(Object.assign(new Error("no"), { status: 400 }))),
  );
  assert.equal(await thread.turn("", (run) => withAiSdk(thread, run)), "GOOD note");
});

for (const [status, wanted] of [
  [400, "note"],
  [413, "note"],
  [415, "note"],
  [422, "note"],
  [403, "GOOD"],
  [404, "GOOD"],
  [undefined, "GOOD"],
]) {
  it(`after another step has failed with the status ${status}, the prompt has ${wanted}`, async () => {
    const thread = new Thread();
    await thread.turn("GOOD", (run) =>
      run.step("load", () => Promise.reject(Object.assign(new Error("Unsupported document"), { status }))),
    );
    assert.equal(await thread.turn("", (run) => ways.fetchFor(thread, run)), wanted);
  });
}

/** @type {Array<[string, (ask: (model: string, named?: string) => Promise<void>) => Promise<unknown>, string[]]>} */
const teams = [
  ["each model has its own history", (ask) => ask("blind", "blind").finally(() => ask("m", "m")), ["note", "GOOD"]],
  ["the history names no model", (ask) => ask("blind"), ["note"]],
  ["the history names another model", (ask) => ask("blind", "m"), ["note"]],
  ["a fallback has a history without a model", (ask) => ask("blind").catch(() => ask("m")), ["GOOD", "GOOD"]],
  [
    "a fallback has the history of the first model",
    (ask) => ask("blind", "blind").catch(() => ask("m", "blind")),
    ["GOOD", "GOOD"],
  ],
  [
    "a second model may fail with the same history",
    (ask) =>
      ask("m", "m")
        .then(() => ask("blind", "m"))
        .catch(() => "No second opinion."),
    ["GOOD", "GOOD"],
  ],
  [
    "a second model fails the run with the same history",
    (ask) => ask("m", "m").then(() => ask("blind", "m")),
    ["note", "note"],
  ],
];
for (const [what, agent, wanted] of teams) {
  it(`a model reads no images, and ${what}`, async () => {
    const thread = new Thread();
    for (const images of ["GOOD", "", ""])
      await thread.turn(images, (run) =>
        agent(async (model, named) => withFetch(thread, run, model, await historyFor(run, "openai", { model: named }))),
      );
    assert.deepEqual(thread.prompts, wanted);
  });
}

it("each step of the AI SDK has the notes of its model", async () => {
  const thread = new Thread();
  const tools = { look: tool({ inputSchema: jsonSchema({ type: "object" }), execute: async () => "seen" }) };
  thread.error = "400 no images";
  await thread.turn("GOOD", (run) => withAiSdk(thread, run));
  thread.error = undefined;
  const prepareStep = (/** @type {any} */ { stepNumber }) =>
    stepNumber === 1 ? { model: modelOf(thread, "vision", [call("look")]) } : {};
  await thread.turn("", (run) =>
    withAiSdk(thread, run, { tools, prepareStep, stopWhen: stepCountIs(3) }, [call("look")]),
  );
  assert.deepEqual(thread.prompts, ["note", "GOOD", "note"]);
});
