// What a user and a model do in one chat.
import { createHash } from "node:crypto";
import { until } from "../../../js/tests/stage.js";
import { before, userMessages } from "./lists.js";
/** @import { App, Stage, Tab } from "./types.js" */

/** How a reply can end, and what the model does for it. */
const behaviours = /** @type {const} */ ({
  reply: "replies",
  tool: "calls a tool",
  stop: "pauses",
  "early stop": "is silent",
  reload: "pauses",
  failure: "fails",
  "late failure": "breaks off",
  "frontend tool": "calls the frontend",
  "open form": "calls the frontend",
});

/**
 * @typedef {"send" | "regenerate" | "edit" | "edit with a new id" | "older version" | "reload"
 *   | "remove the first turn" | "remove the last reply" | "late output" | "late output with a message"} Action
 * @typedef {{ action: Action, end?: keyof typeof behaviours, choice?: number }} Move `choice` selects a message or a
 *   version
 */

/** @type {Action[]} */
const actions = [
  "send",
  "send",
  "send",
  "regenerate",
  "regenerate",
  "edit",
  "edit with a new id",
  "older version",
  "older version",
  "reload",
  "late output",
  "late output with a message",
  "late output with a message",
];
/** @type {Move["end"][]} */
const ends = [
  "reply",
  "reply",
  "reply",
  "frontend tool",
  "open form",
  "open form",
  "open form",
  "tool",
  "tool",
  "stop",
  "early stop",
  "reload",
  "failure",
  "late failure",
];

/** @type {(seed: number) => Move[]} */
export const drawMoves = (seed) =>
  Array.from({ length: 14 }, (_, i) => {
    const [action, end, choice] = createHash("sha256").update(`${seed} ${i}`).digest();
    return { action: actions[action % actions.length], end: ends[end % ends.length], choice };
  });

/**
 * A way through the versions of a chat that few seeds draw.
 * @type {Move[]}
 */
export const tour = [
  { action: "send", end: "tool" },
  { action: "regenerate" },
  { action: "older version" },
  { action: "send", end: "failure" },
  { action: "edit with a new id", choice: 1 },
];

/**
 * The user submits two forms after later turns.
 * @type {Move[]}
 */
export const lateForms = [
  { action: "send", end: "open form" },
  { action: "send", end: "open form" },
  { action: "send" },
  { action: "reload" },
  { action: "late output with a message" },
  { action: "late output" },
];

/**
 * Each kind of request, without a reload.
 * @type {Move[]}
 */
export const withFrontendTools = [
  { action: "send", end: "frontend tool" },
  { action: "send" },
  { action: "regenerate", end: "frontend tool" },
];

/** Makes moves in one tab. */
export class User {
  /**
   * The lists that the tab has had since it was loaded.
   * @type {any[][]}
   */
  #versions = [];
  /**
   * The list after the last reply. An app without runlog has saved that one.
   * @type {any[]}
   */
  #saved = [];
  /**
   * The ids of the frontend's calls that the user has left without an output.
   * @type {string[]}
   */
  #openCallIds = [];
  #stage;
  #app;
  #tab;

  /**
   * @param {Stage} stage
   * @param {App} app
   * @param {Tab} tab
   */
  constructor(stage, app, tab) {
    this.#stage = stage;
    this.#app = app;
    this.#tab = tab;
  }

  /** @param {Move[]} moves */
  async play(moves) {
    await this.#settled();
    for (const move of moves) {
      await this.#make(move);
      await this.#settled();
      this.#versions.push(structuredClone(this.#tab.messages()));
    }
    await this.#tab.close();
  }

  /** @param {Move} move */
  async #make({ action, end = "reply", choice = 0 }) {
    const tab = this.#tab;
    const { model, log } = this.#stage;
    const count = userMessages(tab.messages()).length;
    const pick = (/** @type {any[]} */ choices) => choices[choice % choices.length];
    if (action === "reload") return this.#reload();
    if (action === "remove the first turn") return tab.setMessages(tab.messages().slice(2));
    if (action === "remove the last reply")
      return tab.setMessages([...before(tab.messages(), -1), userMessages(tab.messages()).at(-1)]);
    if (action === "older version")
      return tab.chooseVersion ? tab.chooseVersion(pick) : tab.setMessages(pick(this.#versions) ?? tab.messages());
    const number = model.requests.length + 1;
    const text = `message ${number}`;
    const hasOutput = action.startsWith("late output") && (await this.#submitForm(pick));
    const continues = hasOutput && action === "late output";
    if (continues) end = "reply";
    // TanStack AI rejects a message while a tool of the frontend is open.
    if (end === "open form" && !tab.addOutput) end = "frontend tool";
    model.behaviour = behaviours[end];
    model.gate.close();
    if (continues) tab.sendOutputs?.();
    else if (action === "send" || action.startsWith("late output") || count === 0) tab.send(text);
    else if (action === "regenerate") tab.regenerate();
    else tab.edit(choice % count, text, action === "edit");
    await until(`request ${number}`, () => model.requests.length >= number);
    const sent = structuredClone(tab.messages());
    await this.#end(end, number);
    await this.#settled();
    // assistant-ui takes such a message back
    this.#saved = end === "early stop" ? sent : structuredClone(this.#tab.messages());
    if (end === "reload" && !log) await this.#reload(); // alone, an earlier reload would end the reply
  }

  /**
   * Gives an open call its output, without a request. It returns false if the tab shows none.
   * @param {(choices: string[]) => string | undefined} pick
   */
  async #submitForm(pick) {
    const shown = JSON.stringify(this.#tab.messages());
    const id = pick(this.#openCallIds.filter((open) => shown.includes(`"${open}"`)));
    if (!id) return false;
    this.#openCallIds = this.#openCallIds.filter((open) => open !== id);
    this.#versions = []; // they would take the output back
    await this.#tab.addOutput?.(id);
    await this.#settled();
    return true;
  }

  /**
   * @param {keyof typeof behaviours} end
   * @param {number} number of the model's request
   */
  async #end(end, number) {
    const { model, log } = this.#stage;
    const shows = (/** @type {string} */ text) =>
      until(text, () => JSON.stringify(this.#tab.messages()).includes(text));
    if (["stop", "reload", "late failure"].includes(end)) await shows(`<${behaviours[end]} ${number}>`);
    if (end === "open form") {
      this.#openCallIds.push(`call-${number}`);
      return shows(`call-${number}`);
    }
    if (end === "frontend tool") {
      await shows(`call-${number}`);
      await this.#settled();
      await this.#tab.addOutput?.(`call-${number}`);
      this.#tab.sendOutputs?.();
      return shows(`<end ${number + 1}>`);
    }
    if (end === "stop" || end === "early stop") return this.#tab.stop();
    if (end === "reload" && log) await this.#reload();
    model.gate.open();
    if (end === "reply" || end === "reload") await shows(`<end ${number}>`);
  }

  async #reload() {
    await this.#tab.close();
    this.#versions = [];
    this.#tab = await this.#app.open(structuredClone(this.#saved));
  }

  /** Waits for the reply, for its save, and for the tab. */
  async #settled() {
    const { id, log } = this.#stage;
    for (const filter of log ? [{ threadId: id }, { agent: `${id}-save` }] : []) {
      await until("the end of the runs", async () =>
        (await Array.fromAsync(log?.runs(filter) ?? [])).every(({ ended }) => ended),
      );
    }
    await new Promise((resolve) => setTimeout(resolve)); // assistant-ui finishes an action in a later task
    await until("an idle tab", () => !this.#tab.isBusy());
  }
}
