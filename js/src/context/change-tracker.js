// Frameworks give their tools a context object, which a tool may change. After a takeover, the new host skips the
// finished tools, so its context would lack their changes. This file compares snapshots of the context from before and
// after a step, so that the step record can store the changes. A host that skips the step applies them.
//
// Parallel steps share the context, so the changes that one step stores can include changes of the other steps.
import { RunlogError } from "../errors.js";
import { apply } from "./apply-change.js";
import { NotData } from "./context-codec.js";
import { snapshot } from "./snapshot.js";
import { changesBetween } from "./snapshot-diff.js";
/** @import { Change } from "./snapshot-diff.js" */

/**
 * @typedef {import("./snapshot.js").Snapshot & { number: number }} Snapshot a later snapshot has a higher `number`
 * @typedef {Object} Changed the field `context` of a step record
 * @property {Change[]} [changes] absent if they cannot be stored
 * @property {string[]} [beside] the parallel steps that were still running, and that run again after a crash
 * @property {number} [version] counts the steps that have changed the context, in the order of their ends
 * @typedef {Object} RunningStep
 * @property {string} name
 * @property {boolean} repeat whether the step runs again if its host dies
 * @property {Snapshot[]} baselines the snapshots with which its end is compared: the one from its start, and one from
 *   the end of each parallel step that has changed the context since then
 * @typedef {{ context: ChangeTracker, tool: string }} Watch the tracker for a step, and the tool that the step is in
 */

/** Larger changes would not fit into the append of the record. */
const maxChars = 300_000;

/** Watches the context objects of one agent loop. */
export class ChangeTracker {
  /** @type {Map<string, RunningStep>} */
  #running = new Map();
  #snapshotCount = 0;
  /** The highest `version` of a record so far. */
  #version = 0;
  /**
   * The context objects, by the names of their options. The adapter of the framework sets them.
   * @type {Record<string, unknown>}
   */
  objects = {};

  /**
   * Takes a snapshot, before the function of a step starts.
   * @param {string} name
   * @param {boolean} repeat whether the step runs again if its host dies
   */
  begin(name, repeat) {
    this.#running.set(name, { name, repeat, baselines: [this.#snapshot()] });
  }

  /**
   * Returns what has changed while the function ran.
   *   1. Compare the step's own snapshots with the present. If nothing has changed, stop.
   *   2. If parallel steps still run, compare their snapshots with the present, too.
   *   3. Give those steps the present snapshot, so that they notice if they undo a change of this step.
   *
   * For example, step A sets `cart = {}`. Then B begins, sets `cart.item = 1`, and ends while A still runs. B's own
   * change cannot be applied to a context without `cart`. So B's record has `cart = { item: 1 }` first, and has A in
   * `beside`. If A now deletes `cart`, the context equals A's first snapshot. Only the snapshot from B's end shows the
   * deletion.
   * @param {string} name
   * @returns {Changed | undefined}
   */
  end(name) {
    const { baselines = [] } = this.#running.get(name) ?? {};
    this.#running.delete(name);
    const now = this.#snapshot();
    let changes = storableChanges(baselines, now);
    if (changes?.length === 0) return undefined;
    const parallelSteps = this.#stepsBeside(name);
    if (parallelSteps.length > 0) changes = storableChanges(allBaselines(baselines, parallelSteps), now);
    for (const step of parallelSteps) step.baselines.push(now);
    const beside = parallelSteps.filter((step) => step.repeat).map((step) => step.name);
    return { changes, beside: beside.length > 0 ? beside : undefined, version: ++this.#version };
  }

  /**
   * Returns the running steps that are parallel to the named step. Its outer steps, such as `a#1` for `a#1/b#1`, do not
   * count. After a takeover, an outer step runs again, and repeats its changes before it calls the inner step.
   * @param {string} name
   */
  #stepsBeside(name) {
    return [...this.#running.values()].filter((step) => !name.startsWith(`${step.name}/`));
  }

  /**
   * Applies the stored changes of a step that this host skips. If that is impossible, it returns an error. It is
   * impossible if a parallel step was cut off: that step runs again, and could make its change a second time.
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
   * Applies the changes of the tools that this run skips because an earlier run has finished them. It throws if it
   * cannot.
   * @param {import("../records/step-record.js").Finished[]} records
   */
  restoreEarlier(records) {
    const byVersion = [...records].sort((a, b) => (a.context?.version ?? 0) - (b.context?.version ?? 0));
    for (const { step, context } of byVersion) {
      const lost = context && this.restore(step, context, (name) => records.some((other) => other.step === name));
      if (lost) throw lost;
    }
  }

  /**
   * Takes a snapshot. Snapshots skip objects that look like connections, but the outer two levels are read in any case.
   */
  #snapshot() {
    const levels = 2; // `objects`, and each context object in it
    return { ...snapshot(this.objects, levels), number: ++this.#snapshotCount };
  }
}

/**
 * Returns the baselines of a step and of its parallel steps, the oldest first. The step's changes can depend on earlier
 * changes of those steps, which no record has yet.
 * @param {Snapshot[]} baselines
 * @param {RunningStep[]} parallelSteps
 */
function allBaselines(baselines, parallelSteps) {
  const distinct = new Set([...baselines, ...parallelSteps.flatMap((step) => step.baselines)]);
  return [...distinct].sort((a, b) => a.number - b.number);
}

/**
 * Returns the changes that turn each of these states into the present one, without duplicates. It returns undefined if
 * they are too large for a record, or are not plain data.
 * @param {Snapshot[]} states the oldest first
 * @param {Snapshot} now
 */
function storableChanges(states, now) {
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
