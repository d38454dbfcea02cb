import { hasCode } from "../error.js";
import { isTransient, runPath } from "../nodes.js";
import { withdrawal } from "./events.js";

/**
 * @typedef {Object} Finished the record of a step that has ended
 * @property {string} step
 * @property {unknown} [value]
 * @property {"text" | "json"} [result] of a tool: how the result beside the record is encoded
 * @property {number} [emitted] how many events directly before the record the value refers to
 * @property {any[]} [events] these events. The journal adds them
 * @property {string} [error]
 * @property {boolean} [interrupted]
 * @property {import("./ending.js").Note[]} [notes] what the step has added to the end of the run
 */

/** Whether a node refuses step records because it, or another member, has an older version. @param {unknown} error */
const needsUpgrade = (error) => hasCode(error, "upgrade_pending", "not_found") || (hasCode(error, "unreachable") && error.status === 404);

/** Journal is what the earlier hosts of a run have left in the log. */
export class Journal {
  #nodes;
  #hold;
  /** @type {Map<string, number>} */
  #begins = new Map();
  /** @type {Map<string, Finished>} */
  #finished = new Map();
  /** The records that refer to events before them, by the offsets of these. @type {Map<number, Finished>} */
  #referring = new Map();
  /** The epoch in which a step last finished, plus the releases since then. */
  #excused = 1;
  /** Whether the cluster has step records, and those of this run were read. */
  known = false;
  /** Whether the run has a step record. */
  hasRecords = false;

  /**
   * @param {import("../nodes.js").Nodes} nodes
   * @param {import("../hold.js").Hold} hold
   */
  constructor(nodes, hold) {
    this.#nodes = nodes;
    this.#hold = hold;
  }

  /** The number of takeovers in a row without a finished step. */
  get takeovers() {
    return this.#hold.epoch - this.#excused;
  }

  /** @param {string} name */
  attemptsOf(name) {
    return this.#begins.get(name) ?? 0;
  }

  /** @param {string} name */
  recordOf(name) {
    return this.#finished.get(name);
  }

  /** peek reads the records, unless the cluster is too old to have any. */
  async peek() {
    try {
      await this.#readRecords((failure) => isTransient(failure) && !needsUpgrade(failure));
    } catch (error) {
      if (!needsUpgrade(error)) throw error;
    }
  }

  /**
   * read waits until the cluster has step records, and reads all that a host needs. It returns the events that withdraw
   * what earlier hosts have left open.
   */
  async read() {
    if (!this.known) await this.#readRecords((failure) => isTransient(failure) || needsUpgrade(failure));
    return this.#hold.tail > 1 ? this.#readEvents() : [];
  }

  /** @param {(failure: import("../error.js").RunlogError) => boolean} repeat */
  async #readRecords(repeat) {
    const { runId, signal } = this.#hold;
    const pages = [];
    do {
      const path = runPath(runId, `/records?from=${pages.at(-1)?.next ?? 0}&consistency=linearizable`);
      pages.push(/** @type {any} */ (await this.#nodes.json(path, { signal, repeat, patienceMs: Infinity })));
    } while (pages.at(-1).next < pages.at(-1).tail);
    for (const { offset, epoch, event } of pages.flatMap(({ records }) => records)) this.#take(event.event ?? {}, offset, epoch);
    this.known = true;
  }

  /**
   * @param {any} record
   * @param {number} offset
   * @param {number} epoch
   */
  #take(record, offset, epoch) {
    if (typeof record.begin === "string") {
      this.#begins.set(record.begin, this.attemptsOf(record.begin) + 1);
    } else if (typeof record.step === "string") {
      this.#finished.set(record.step, record);
      for (let back = record.result ? 1 : (record.emitted ?? 0); back > 0; back--) this.#referring.set(offset - back, record);
      this.#excused = epoch;
    } else if (record.released === true) {
      this.#excused++;
    } else {
      return;
    }
    this.hasRecords = true;
  }

  async #readEvents() {
    const { runId, signal, tail } = this.#hold;
    /** @type {Map<string, ReturnType<typeof withdrawal>>} */
    const open = new Map();
    for (let from = 0; from < tail; ) {
      const { events } = await this.#nodes.json(runPath(runId, `/events?from=${from}&limit=10000&minOffset=${tail}`), { signal, patienceMs: Infinity });
      for (const { offset, event } of events) {
        from = offset + 1;
        const record = this.#referring.get(offset);
        if (record?.result) record.value = record.result === "json" ? JSON.parse(event.content) : event.content;
        else if (record) (record.events ??= []).push(event);
        const [, message, edge] = /^(?:(TEXT|REASONING)_MESSAGE|TOOL_CALL)_(START|END)$/.exec(event.type) ?? [];
        if (!edge) continue;
        const kind = /** @type {import("./events.js").Kind | undefined} */ (message) ?? "CALL";
        const id = message ? event.messageId : event.toolCallId;
        if (edge === "START") open.set(`${kind} ${id}`, withdrawal(kind, id));
        else open.delete(`${kind} ${id}`);
      }
    }
    return [...open.values()];
  }
}
