// What can happen to a chat, and the laws that hold afterwards.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { Chat } from "@ai-sdk/react";
import { DefaultChatTransport, isToolUIPart } from "ai";
import { until } from "../../../js/tests/stage.js";
import { Assistant, wordsOf } from "./assistant.js";
import { Gate } from "./gate.js";
import { Server } from "./server.js";
/** @import { UIMessage } from "ai" */

const turns = 5;
const wishes = ["chat", "chat", "search", "pay", "locate", "fail"];
/**
 * @param {string} mediaType
 * @param {number} bytes
 * @returns {import("ai").FileUIPart}
 */
const file = (mediaType, bytes) => ({
  type: "file",
  mediaType,
  url: `data:${mediaType};base64,${Buffer.alloc(bytes, mediaType).toString("base64")}`,
});
const attachments = [
  [],
  [file("application/pdf", 230_000)],
  [],
  [file("image/jpeg", 400_000)],
  [],
  [file("audio/wav", 256_000)],
];
const questionsOf = (/** @type {UIMessage[]} */ messages) => messages.filter(({ role }) => role === "user");
/**
 * A failed reply is not saved, so its words are left out of all comparisons.
 * @param {string[]} words
 */
const withoutFailed = (words) => words.filter((word) => !word.startsWith("<failed"));

/** One chat from its first message to its deletion. The seed decides what happens, but not the timing. */
export class Life {
  /**
   * What has happened so far.
   * @type {string[]}
   */
  story = [];
  #draws = 0;
  #assistant = new Assistant();
  #saves = new Gate();
  #tab = new Chat({});
  /**
   * The open requests of all tabs.
   * @type {Set<Promise<unknown>>}
   */
  #requests = new Set();
  /**
   * The user messages that the user has sent and not replaced.
   * @type {string[]}
   */
  #asked = [];
  #log;
  #setting;
  #server;

  /**
   * @param {number} seed
   * @param {import("../../../js/index.js").Runlog} log
   * @param {Pick<import("./server.js").Setting, "app" | "node" | "db">} setting
   */
  constructor(seed, log, setting) {
    this.id = `life-${seed}-chat`;
    this.#log = log;
    this.#setting = { ...setting, id: this.id, assistant: this.#assistant, saves: this.#saves };
    this.#server = new Server(this.#setting);
  }

  async play() {
    await this.#server.start();
    try {
      await this.#openTab();
      for (let turn = 0; turn < turns; turn++) {
        await this.#draw(this.#betweenTurns);
        await this.#turn();
      }
      await this.#checkAgreement();
      await this.#checkDeletion();
    } finally {
      this.#server.kill();
    }
  }

  /**
   * @template T
   * @param {T[]} choices
   */
  #pick = (choices) =>
    choices[createHash("sha256").update(`${this.id} ${this.#draws++}`).digest().readUInt32BE() % choices.length];

  /** @param {Record<string, () => unknown>} events */
  async #draw(events) {
    const name = this.#pick(Object.keys(events));
    this.story.push(name);
    await events[name]();
  }

  #questions = {
    send: () => this.#send(),
    "send more": () => this.#send(),
    "send again": () => this.#send(),
    edit: () => this.#send(undefined, this.#rewind(0)),
    regenerate: () =>
      this.#asked.length > 0 ? this.#track(this.#tab.regenerate({ messageId: this.#rewind(1) })) : this.#send(),
  };

  #duringAnswer = {
    wait: () => {},
    stop: async () => assert.equal((await this.#server.fetch({ method: "DELETE" })).status, 204),
    reload: () => this.#tab.stop().then(() => this.#openTab()),
    "second tab": () => this.#openTab(),
    "question in a second tab": async () => {
      await this.#openTab({ resume: false });
      await this.#untilMidAnswer(() => this.#draw(this.#questions));
    },
    kill: () => this.#restart(() => this.#server.kill()),
    drain: () =>
      this.#restart(() =>
        Promise.all([
          this.#server.signal(this.#pick(["SIGINT", "SIGTERM"])),
          this.#assistant.gate.open(),
          this.#saves.open(),
        ]),
      ),
    "stop while runlog is down": () =>
      this.#outage(async () => assert.equal((await this.#server.fetch({ method: "DELETE" })).status, 500)),
  };

  #betweenTurns = {
    settle: () => this.#settle(),
    compare: () => this.#checkAgreement(),
    reload: () => this.#openTab().then(() => this.#untilIdle()),
    "late saves": () => this.#saves.close(),
    "other clock": () => (this.#server.clockAheadMs = this.#pick([-60_000, 60_000])),
    "old route": async () => {
      await this.#settle();
      this.#send(this.#pick(["chat", "search"]), undefined, { old: "true" });
      await this.#untilIdle();
    },
    "send while runlog is down": () =>
      this.#outage(async () => {
        this.#send("chat");
        await this.#untilIdle();
        assert.equal(this.#tab.status, "error");
      }),
    "edit while runlog is down": async () => {
      const messageId = this.#pick(questionsOf(this.#tab.messages))?.id;
      if (!messageId) return;
      await this.#outage(() => this.#tab.sendMessage({ text: this.#assistant.word("lost"), messageId }));
      assert.equal(this.#tab.status, "error");
      await this.#openTab({ resume: false });
    },
    purge: () => this.#purge(),
  };

  async #turn() {
    await this.#untilMidAnswer(() => this.#draw(this.#questions));
    if (!this.#assistant.gate.isReached) await this.#untilMidAnswer(() => this.#answerCall());
    if (this.#assistant.gate.isReached) await this.#draw(this.#duringAnswer);
    this.#assistant.gate.open();
    await this.#untilIdle();
  }

  /** Reacts to a call that waits for the user or the frontend. */
  async #answerCall() {
    const call = this.#tab.lastMessage?.parts.findLast(isToolUIPart);
    const submit = () => this.#track(this.#tab.sendMessage());
    if (call?.state === "approval-requested") {
      const decide = async (/** @type {boolean} */ approved) => {
        await this.#tab.addToolApprovalResponse({ id: call.approval.id, approved });
        submit();
      };
      await this.#draw({ approve: () => decide(true), deny: () => decide(false), ignore() {} });
    } else if (call?.state === "input-available") {
      await this.#tab.addToolOutput({
        tool: "locate",
        toolCallId: call.toolCallId,
        output: this.#assistant.execute({}, call),
      });
      await this.#draw({ output: submit, "output with a question": () => this.#send("chat") });
    }
  }

  /**
   * @param {string} [wish]
   * @param {string} [messageId] of the user message to edit
   * @param {Record<string, string>} [headers]
   */
  #send(wish = this.#pick(wishes), messageId, headers) {
    const text = this.#assistant.word(wish);
    this.story.push(text);
    this.#asked.push(text);
    this.#track(
      this.#tab.sendMessage(
        { text, files: attachments[this.#asked.length % attachments.length], messageId },
        { headers },
      ),
    );
  }

  /**
   * Picks a user message, and forgets the later ones.
   * @param {0 | 1} kept 1 if the user message itself stays
   */
  #rewind(kept) {
    if (this.#asked.length === 0) return undefined;
    const at = this.#pick([...this.#asked.keys()].slice(-3));
    this.story.push(`at ${this.#asked[at]}`);
    this.#asked.length = at + kept;
    return questionsOf(this.#tab.messages)[at].id;
  }

  async #openTab({ resume = true } = {}) {
    const { executed } = this.#assistant;
    const connected = Promise.withResolvers();
    this.#tab = new Chat({
      id: this.id,
      messages: await this.#server.rows(),
      transport: new DefaultChatTransport({
        fetch: (_, init) => this.#server.fetch(init).finally(() => connected.resolve(null)),
      }),
      onError: ({ message }) => this.story.push(`(${message.split("\n")[0]})`),
      onToolCall({ toolCall: { toolName, toolCallId } }) {
        // A real frontend would run it again.
        if (toolName === "locate" && executed.includes(toolCallId)) executed.push(toolCallId);
      },
    });
    if (!resume) return;
    this.#track(this.#tab.resumeStream());
    await connected.promise;
  }

  /** @param {Promise<unknown>} request */
  #track(request) {
    this.#requests.add(request);
    void request.finally(() => this.#requests.delete(request));
  }

  #untilIdle = () => until("the end of all requests", () => this.#requests.size === 0);

  /**
   * Returns when the model has begun a text, or the reply has ended without one.
   * @param {() => unknown} ask
   */
  async #untilMidAnswer(ask) {
    const { gate } = this.#assistant;
    gate.close();
    await ask();
    await until("the model", () => (gate.isReached && this.#tab.status !== "submitted") || this.#requests.size === 0);
  }

  /** @param {() => unknown} end */
  async #restart(end) {
    await end();
    this.#server = new Server(this.#setting);
    await this.#server.start();
    await this.#openTab();
  }

  /** @param {() => Promise<unknown>} meanwhile */
  async #outage(meanwhile) {
    this.#server.disconnect();
    await meanwhile();
    this.#server.reconnect();
  }

  /** Lets retention remove some of the oldest runs, or all. */
  async #purge() {
    await this.#settle();
    const runs = await this.#runsOf("chat");
    const oldest = runs.slice(this.#pick([...runs.keys()]));
    this.story.push(`${oldest.length} of ${runs.length}`);
    for (const { runId } of oldest.toReversed()) await this.#log.patchRun(runId, { retainMs: 1 });
    for (const { runId } of oldest)
      await until("the purge", () =>
        this.#log.run(runId).then(
          () => false,
          ({ code }) => code === "run_deleted",
        ),
      );
  }

  /** @param {string} agent */
  #runsOf = (agent) => Array.fromAsync(this.#log.runs({ agent: `${this.id}-${agent}` }));

  async #settle() {
    this.#saves.open();
    await this.#untilIdle();
    for (const agent of ["chat", "save"]) {
      for (const { runId, ended } of await this.#runsOf(agent))
        if (!ended) await Array.fromAsync(this.#log.tail(runId));
    }
  }

  async #checkAgreement() {
    const invalid = { id: this.id, messages: [{ id: "invalid", role: "user", content: "It has no parts." }] };
    assert.equal((await this.#server.fetch({ method: "POST", body: JSON.stringify(invalid) })).status, 400);
    await this.#settle();
    await this.#openTab();
    await this.#untilIdle();
    const rows = await this.#server.rows();
    const table = withoutFailed(wordsOf(rows));
    assert.deepEqual(wordsOf(questionsOf(rows)), this.#asked, "the table has the user's questions");
    assert.deepEqual(withoutFailed(wordsOf(this.#tab.messages)), table, "a reloaded page shows the table");
    this.#send("chat");
    await this.#settle();
    const { rejections, heard, executed } = this.#assistant;
    assert.deepEqual(rejections, [], "the model accepts each prompt");
    assert.match(
      wordsOf(this.#tab.messages.slice(-1)).join(""),
      /^<answer \d+><end \d+>$/,
      "the next message gets an answer",
    );
    assert.deepEqual(withoutFailed(heard), [...table, this.#asked.at(-1)], "the model gets the table");
    assert.deepEqual(executed, [...new Set(executed)], "no tool runs again");
  }

  async #checkDeletion() {
    await this.#draw({
      delete: () => {},
      "delete during an answer": () => this.#untilMidAnswer(() => this.#send("search")),
      "delete during a save": async () => {
        this.#saves.close();
        this.#send("chat");
        await until("the save", () => this.#saves.isReached);
      },
    });
    await this.#log.deleteThread(this.id, { cancel: true, children: true });
    await this.#setting.db.query("DELETE FROM messages WHERE chat = $1", this.id);
    this.#assistant.gate.open();
    await this.#settle();
    await this.#server.signal("SIGTERM");
    const rows = await this.#setting.db.query("SELECT json FROM messages WHERE chat = $1", this.id);
    const { messages } = await this.#log.thread(this.id);
    assert.deepEqual(
      [...rows, ...messages, ...(await this.#runsOf("chat")), ...(await this.#runsOf("save"))],
      [],
      "a deletion leaves nothing",
    );
  }
}
