// Implements `run.recall`: lists that the runs of a branch save for their later runs. Readers never see them.
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { serializeEvent, splitIntoBatches } from "../lease/append-size-limits.js";
import { Cache } from "../platform/cache.js";
import { perObject } from "../platform/per-object-cache.js";
import { settlesWithin } from "../platform/timers.js";
import { prefixOf } from "../records/step-record.js";
import { warnOnce } from "../warnings.js";
import { ListStore } from "./private-list-store.js";
/** @import { AppendQueue, Execution, HeldRun, Nodes } from "../types.js" */
/** @import { PrivateList } from "../../index.js" */

/**
 * The last save of each thread's list. The next turn is likely to begin with it, and the node checks that.
 * @type {(nodes: object) => Cache<{ id: string, items: string[] }>}
 */
const lastSavesOf = perObject(() => new Cache());

/** JavaScript cannot stop an agent, so a Stop waits only this long for its last save. */
const lastSaveMs = 2000;

/** The private lists of one run on one host. */
export class PrivateLists {
  #execution;
  #nodes;
  #heldRun;
  #appendQueue;
  /** @type {Map<string, Promise<{ list: PrivateList, begin: () => void }>>} */
  #lists = new Map();
  /**
   * The records that may be missing in the log, in their order.
   * @type {Set<{ event: string }>}
   */
  #unstored = new Set();
  /**
   * A record builds on the earlier ones. So none is written after one that was refused.
   * @type {import("./live-events.js").LiveSource}
   */
  #source = {};
  /** After a Stop, the time for saves is over. */
  #isTooLate = false;

  /**
   * @param {Execution} execution
   * @param {Nodes} nodes
   * @param {HeldRun} heldRun
   * @param {AppendQueue} appendQueue
   */
  constructor(execution, nodes, heldRun, appendQueue) {
    this.#execution = execution;
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    this.#appendQueue = appendQueue;
    execution.lastChecks.push(() => this.#throwIfRefused());
  }

  /**
   * Reads a list at the first call with its name.
   * @param {string} name
   * @param {boolean} acceptsPartial
   */
  async recall(name, acceptsPartial) {
    await this.#execution.scope().ready();
    const opening = this.#lists.get(name) ?? this.#execution.keep(() => this.#open(name));
    this.#lists.set(name, opening);
    const { list, begin } = await opening.catch((error) => {
      this.#lists.delete(name);
      throw error;
    });
    if (list.isPartial && !acceptsPartial) {
      const cause = `The private list ${name} needs a run that was deleted or purged.`;
      throw new RunlogError("run_deleted", `${cause} Accept a partial list, or start a new thread.`);
    }
    begin();
    return list;
  }

  /** @param {string} name */
  async #open(name) {
    const { found, items } = await this.#read(name);
    const store = new ListStore(this.#heldRun, name, found, items, (event) => this.#write(event));
    const isPartial = found.partial === true;

    /** @type {(saved: string[], values?: unknown[], fields?: object) => string} */
    const eventOf = (saved, values, fields) => {
      const record = store.recordOf(saved, values);
      const chars = saved.reduce((sum, item) => sum + item.length, 200);
      lastSavesOf(this.#nodes).set(this.#cacheKey(name), { id: record.id, items: saved }, chars);
      return serializeEvent(stepRecord({ ...record, ...fields }));
    };

    // The first save is the list with which the run begins, so that its later hosts get the same.
    const begin = () => {
      if (!found.begun && this.#mayWrite) this.#write(eventOf(items, [], { partial: isPartial || undefined }));
      found.begun = true;
    };

    /** @param {readonly unknown[]} values */
    const save = (values) => {
      if (!Array.isArray(values)) throw new TypeError("save takes an array");
      this.#throwIfRefused();
      const { outer, attempt } = this.#execution.scope();
      const isRepeated = !outer && ++store.saves <= (found.saves ?? 0) && this.#isBehind;
      const hasStepEnded = outer && !attempt;
      if (isRepeated || hasStepEnded || !this.#mayWrite) return;
      if (this.#isTooLate) return warnOfLostSave(`it came more than ${lastSaveMs} ms later`);
      const saved = Array.from(values, (value) => JSON.stringify(value));
      const event = eventOf(saved, values);
      if (attempt) attempt.addRecord(event, this.#source);
      else this.#write(event);
    };

    return { begin, list: { items: JSON.parse(`[${items.join(",")}]`), isPartial, save } };
  }

  /** @param {string} name */
  async #read(name) {
    const { runId, signal } = this.#heldRun;
    const known = lastSavesOf(this.#nodes).get(this.#cacheKey(name)) ?? { id: "", items: [] };
    const query = new URLSearchParams({ name, known: known.id, consistency: "linearizable" });
    /** @type {import("./private-list-store.js").Found} */
    const found = await this.#nodes.json(runPath(runId, `/private-list?${query}`), { signal, patienceMs: Infinity });
    const items = found.parts.flatMap(
      (part) => part.items?.map((item) => JSON.stringify(item)) ?? known.items.slice(...(part.known ?? [])),
    );
    return { found, items };
  }

  /** @param {string} name */
  #cacheKey(name) {
    return JSON.stringify([this.#heldRun.threadId, name]);
  }

  /** An earlier host has got further, or a failed run whose steps this one keeps. Its later saves must stay. */
  get #isBehind() {
    const { isReplaying, earlier, past } = this.#execution;
    const isFinished = (/** @type {string} */ name) =>
      past.recordsIn(prefixOf(name)).some(({ record }) => record.step === name);
    return isReplaying || earlier.hasKeptStepAhead(isFinished);
  }

  /** A run that has stopped for another reason than a cancel can go on elsewhere. */
  get #mayWrite() {
    const { signal, test } = this.#heldRun;
    return !test?.onlyReads && (!signal.aborted || hasCode(signal.reason, "cancelled"));
  }

  /** @param {string} event */
  #write(event) {
    const record = { event, source: this.#source, onStored: () => void this.#unstored.delete(record) };
    this.#unstored.add(record);
    if (!this.#heldRun.signal.aborted) this.#appendQueue.deferRecord(record);
  }

  #throwIfRefused() {
    if (this.#source.refused) throw this.#source.refused;
  }

  /**
   * After a cancel, lets the agent unwind, and stores what is missing. A record that the log gets twice does no harm.
   * @param {Promise<unknown>} agentResult
   */
  async storeAfterCancel(agentResult) {
    if (!hasCode(this.#heldRun.signal.reason, "cancelled")) return;
    this.#heldRun.awaitsFunctions = true; // keeps the lease
    await settlesWithin(agentResult, lastSaveMs);
    this.#isTooLate = true;
    const events = this.#source.refused ? [] : [...this.#unstored].map(({ event }) => event);
    try {
      for (const [number, batch] of [...splitIntoBatches(events)].entries())
        await this.#heldRun.appendLast(batch, `list-${number}`);
    } catch (error) {
      // The cluster may have ended the run.
      if (!(error instanceof RunlogError)) throw error;
      warnOfLostSave(`its append has failed with ${error.code}`);
    }
  }
}

/**
 * The run has ended, so it can no longer fail.
 * @param {string} cause
 */
function warnOfLostSave(cause) {
  warnOnce(`A save after a Stop is lost, because ${cause}. The next turn gets the private list of the save before it.`);
}
