// Tools write into the context object of their framework, and a new host skips finished tools. So their records keep
// the changes.
import { RunlogError } from "../errors.js";
import { NotData, apply, changesBetween, snapshot } from "./snapshot.js";
/** @import { Change } from "./snapshot.js" */

/**
 * @typedef {import("./snapshot.js").Snapshot & { number: number }} Snapshot `number` counts the snapshots
 * @typedef {Object} Changed the field `context` of a step record
 * @property {Change[]} [changes] absent if they cannot be stored
 * @property {string[]} [beside] the steps that still ran. Some of the changes can be theirs
 * @property {number} [version] counts the steps that have changed the context, in the order of their ends
 * @typedef {{ context: ChangeTracker, tool: string }} Watch says that a step is a tool with a context, or is inside one
 */

/** Larger changes would not fit into the append of the record. */
const maxChars = 300_000;

/** Watches the context objects of one agent loop. */
export class ChangeTracker {
  /**
   * The steps that run, with each state that their changes must replace.
   * @type {Map<string, { repeat: boolean, states: Snapshot[] }>}
   */
  #running = new Map();
  #snapshots = 0;
  #version = 0;
  /**
   * The context objects, by the names of their options.
   * @type {Record<string, unknown>}
   */
  objects = {};

  /**
   * Says that the function of a step starts.
   * @param {string} name
   * @param {boolean} repeat
   */
  begin(name, repeat) {
    this.#running.set(name, { repeat, states: [this.#snapshot()] });
  }

  /**
   * Returns what has changed while the function ran.
   * @param {string} name
   * @returns {Changed | undefined}
   */
  end(name) {
    const { states = [] } = this.#running.get(name) ?? {};
    this.#running.delete(name);
    const now = this.#snapshot();
    let changes = storable(states, now);
    if (changes?.length === 0) return undefined;
    // An outer step makes its own changes again before it gets this record, which then overwrites them.
    const others = [...this.#running].filter(([other]) => !name.startsWith(`${other}/`));
    // The changes can build on what the others had done before this step began. No record has that yet.
    if (others.length > 0) {
      const allStates = new Set([...states, ...others.flatMap(([, other]) => other.states)]);
      const oldestFirst = [...allStates].sort((a, b) => a.number - b.number);
      changes = storable(oldestFirst, now);
    }
    for (const [, other] of others) other.states.push(now);
    const beside = others.filter(([, { repeat }]) => repeat).map(([other]) => other);
    return { changes, beside: beside.length > 0 ? beside : undefined, version: ++this.#version };
  }

  /**
   * Makes the changes of a step that this host skips. It returns an error if it cannot.
   * @param {string} tool
   * @param {Changed} changed
   * @param {(name: string) => boolean} hasFinished
   */
  restore(tool, { changes, beside = [], version = 0 }, hasFinished) {
    this.#version = Math.max(this.#version, version);
    const lost = (/** @type {string} */ why) =>
      new RunlogError(
        "context_lost",
        `The tool ${tool} has changed the context, and this host cannot restore that: ${why}.`,
      );
    if (!changes) return lost("the change is too large, or is not plain data");
    const cutOff = beside.find((name) => !hasFinished(name));
    if (cutOff)
      return lost(`the step ${cutOff} ran at the same time and was cut off, so it may have made a part of the change`);
    try {
      for (const change of changes) apply(this.objects, change);
    } catch (error) {
      if (!(error instanceof NotData)) throw error;
      return lost("its context has another form");
    }
  }

  /**
   * Makes the changes of the tools that this run skips because an earlier run has finished them.
   * @param {import("../records/step-history.js").Finished[]} records
   */
  restoreEarlier(records) {
    const byVersion = [...records].sort((a, b) => (a.context?.version ?? 0) - (b.context?.version ?? 0));
    for (const { step, context } of byVersion) {
      const lost = context && this.restore(step, context, (name) => records.some((other) => other.step === name));
      if (lost) throw lost;
    }
  }

  /** An object that a framework was given as its context is always read, whatever its class is. */
  #snapshot() {
    const levels = 2; // `objects`, and each context object in it
    return { ...snapshot(this.objects, levels), number: ++this.#snapshots };
  }
}

/**
 * Returns the changes that turn each of these states into the present one. It returns nothing if no record can hold
 * them.
 * @param {Snapshot[]} states the oldest first
 * @param {Snapshot} now
 */
function storable(states, now) {
  /** @type {Map<string, Change>} */
  const changes = new Map();
  try {
    for (const state of states) {
      let chars = 0;
      for (const change of changesBetween(state, now)) {
        const text = JSON.stringify(change);
        chars += text.length;
        if (chars > maxChars) return undefined;
        changes.set(text, change);
      }
    }
    return [...changes.values()];
  } catch (error) {
    if (!(error instanceof NotData)) throw error;
  }
}
