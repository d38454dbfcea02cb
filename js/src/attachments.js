// A provider can reject an attachment. The conversation keeps it, and the runs after it must not fail, too.
import { hasCode } from "./error.js";
import { runPath } from "./nodes.js";

/** @typedef {Record<string, any>} Json */

/** What the model gets in the place of an attachment. */
export const leftOut = { type: "text", text: "[left out: an attachment that could not be read]" };

/** The statuses that blame the content of a request. After another failure or a cancel, the model must still get the attachment. */
const rejections = [400, 404, 413, 415, 422];

/** What a library says about an attachment that it cannot send. It then makes no request, so there is no status. */
const unsupported = /unsupported|not support|only .{1,80} supported/i;

/** After so many runs that tell nothing about an attachment, the search ends. Their agent may use no model steps at all. */
const mostIdleRuns = 10;

/** What was read about earlier runs. Each later turn needs it again. @type {WeakMap<object, Map<string, any>>} */
const memories = new WeakMap(), mostMemories = 10_000;

/** attachmentsOf returns those of a user's message. @param {Json} message @returns {Json[]} */
export const attachmentsOf = ({ role, content }) => (role === "user" && Array.isArray(content) ? content.filter((part) => part?.type !== "text") : []);

/**
 * markOf returns a member for the value of a model step, for its first chunk, or for its failure. The outcome of a prompt without attachments
 * tells nothing about them. It can be an apology or a title.
 * @param {Json[]} prompt
 */
export const markOf = (prompt) => (prompt.some((message) => attachmentsOf(message).length > 0) ? {} : { textOnly: true });

/**
 * readRejected returns the earlier messages with attachments that a provider has rejected, and that no model has answered.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {import("./hold.js").Hold} hold
 * @param {Json[]} messages up to the question of the run
 * @returns {Promise<Set<Json>>}
 */
export async function readRejected(nodes, hold, messages) {
  const newest = messages.findLastIndex(({ role }) => role === "user"), rejected = new Set();
  const places = [...messages.keys()].filter((at) => at < newest && attachmentsOf(messages[at]).length > 0);
  if (places.length === 0) return rejected;
  const runs = new EarlierRuns(nodes, hold, messages);
  await runs.list();
  for (const at of places) if (await runs.haveRejected(at, newest)) rejected.add(messages[at]);
  return rejected;
}

/**
 * EarlierRuns reads how the model calls of a branch have ended. The status of a run and its messages do not tell, because an
 * agent can catch the error and answer by itself. A turn is the place of a user's message in the conversation.
 */
class EarlierRuns {
  #nodes;
  #hold;
  #messages;
  /** @type {string[]} */
  #runIds = [];
  /** The turn of each message. @type {Map<string, number>} */
  #turns = new Map();
  /** The last turn in which a run has said something. @type {Map<string, number>} */
  #spoken = new Map();

  /**
   * @param {import("./nodes.js").Nodes} nodes
   * @param {import("./hold.js").Hold} hold
   * @param {Json[]} messages
   */
  constructor(nodes, hold, messages) {
    this.#nodes = nodes;
    this.#hold = hold;
    this.#messages = messages;
  }

  async list() {
    const { runIds = [] } = await this.#read(this.#hold.runId, "/transcript?scope=branch&at=0&messages=0"), all = new Set(runIds);
    this.#runIds = runIds.filter((/** @type {string} */ runId) => runId !== this.#hold.runId);
    let turn = -1;
    for (const [at, { id, role }] of this.#messages.entries()) {
      this.#turns.set(id, (turn = role === "user" ? at : turn));
      const writer = role === "assistant" && writerOf(String(id), all);
      if (writer) this.#spoken.set(writer, turn);
    }
  }

  /**
   * haveRejected follows the runs that had a message in their history. The first clear outcome counts, so later prompts stay equal.
   * @param {number} at the turn of the message
   * @param {number} newest the turn of this run
   */
  async haveRejected(at, newest) {
    const spoken = this.#spoken, first = this.#runIds.findLastIndex((runId) => (spoken.get(runId) ?? at) < at) + 1;
    const reply = this.#messages.find(({ role }, place) => place > at && role === "assistant");
    let doubts = 0, idle = 0;
    for (const runId of this.#runIds.slice(first)) {
      const turn = spoken.get(runId) ?? this.#turns.get(await this.#questionOf(runId)) ?? -1;
      if (turn >= newest) break;
      if (turn < at || (!spoken.has(runId) && [...spoken.values()].includes(turn))) continue; // a retry has answered in its place
      const { last, hasAnswer, hasRejection } = await this.#outcomeOf(runId), hasReply = turn >= (this.#turns.get(reply?.id) ?? newest);
      if (hasRejection && !hasReply) return true;
      if (last === "rejected") {
        if (!hasAnswer || ++doubts > 1) return true; // after an answer, the result of a tool is the more likely reason
      } else if ((hasAnswer && hasReply) || (last !== "failed" && ++idle >= mostIdleRuns)) break;
    }
    return false;
  }

  /** @param {string} runId */
  #questionOf(runId) {
    return this.#once(`question ${runId}`, async () => (await this.#read(runId, "/transcript?scope=branch&at=1&messages=1")).messages?.[0]?.id);
  }

  /** @param {string} runId */
  #outcomeOf(runId) {
    return this.#once(`outcome ${runId}`, async () => {
      const records = [];
      for (let page = { next: 0, tail: 1, records: /** @type {Json[]} */ ([]) }; page.next < page.tail; ) {
        page = await this.#read(runId, `/records?from=${page.next}`);
        for (const { event } of page.records ?? []) if (![event.event?.value ?? event.event].flat()[0]?.textOnly) records.push({ ...event.event, value: undefined });
      }
      const calls = records.filter(({ step }) => /(^|\/)model[#:][^/]*$/.test(step))
        .map(({ error, interrupted, cause }) => (error === undefined && !interrupted ? "answered" : blamesContent(cause) || isUnsupported(cause) ? "rejected" : "failed"));
      const hasRejection = calls.includes("rejected") || records.some(({ failure, cause }) => blamesContent(failure) || (calls.length === 0 && blamesContent(cause)));
      return { last: calls.at(-1), hasAnswer: calls.includes("answered"), hasRejection };
    });
  }

  /**
   * @template T
   * @param {string} key
   * @param {() => Promise<T>} read
   * @returns {Promise<T>}
   */
  async #once(key, read) {
    const memory = memories.get(this.#nodes) ?? new Map();
    memories.set(this.#nodes, memory);
    const value = memory.get(key) ?? (await read());
    if (memory.set(key, value).size > mostMemories) memory.delete(memory.keys().next().value);
    return value;
  }

  /**
   * read returns an empty answer if this host may not read it, or if the run is gone.
   * @param {string} runId
   * @param {string} path
   */
  #read(runId, path) {
    return this.#nodes.json(runPath(runId, `${path}&consistency=linearizable`), { signal: this.#hold.signal, patienceMs: Infinity })
      .catch((error) => (hasCode(error, "forbidden", "run_not_found", "run_deleted") ? {} : Promise.reject(error)));
  }
}

/**
 * writerOf returns the run whose step has said a message. The id of such a message contains `RUN-EPOCH-NUMBER`.
 * @param {string} id
 * @param {Set<unknown>} runIds
 */
function writerOf(id, runIds) {
  const starts = [0, ...[...id.matchAll(/-/g)].map(({ index }) => index + 1)], ends = [...id.matchAll(/(?=-\d+-\d+)/g)].reverse();
  for (const start of starts) for (const { index } of ends) if (runIds.has(id.slice(start, index))) return id.slice(start, index);
}

/** The errors of the AI SDK have a `statusCode`. @param {Json | undefined} cause */
const statusOf = (cause) => cause?.status ?? cause?.members?.statusCode;

/** @param {Json | undefined} cause */
const blamesContent = (cause) => rejections.includes(statusOf(cause));

/** The AI SDK downloads some attachments by itself, and a link can have expired. @param {Json | undefined} cause */
const isUnsupported = (cause) => (statusOf(cause) ? cause?.name === "AI_DownloadError" && [401, 403, 410].includes(statusOf(cause)) : unsupported.test(cause?.message));

/**
 * withNotes returns a conversation in which some messages have notes in the place of their attachments.
 * @template {Json} M
 * @param {M[]} messages
 * @param {Set<Json>} rejected
 */
export function withNotes(messages, rejected) {
  const ids = new Set([...rejected].map(({ id }) => id)), noted = (/** @type {Json} */ part) => (part?.type === "text" ? part : leftOut);
  return messages.map((message) => (ids.has(message.id) && Array.isArray(message.content) ? { ...message, content: message.content.map(noted) } : message));
}
