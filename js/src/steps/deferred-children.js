// Nobody waits for the child of `run.defer`, so the records of its step are known in advance. They go in one append
// that also creates the child. Steps that follow each other directly in the append queue share that append.
import { ChildrenRefused } from "../lease/held-run-errors.js";
/** @import { AppendQueue } from "../types.js" */
/** @import { Child } from "./child-calls.js" */

/**
 * @typedef {Object} Deferral
 * @property {Promise<string>} key
 * @property {string} options the child's input and options, as a JSON object with at least one field
 * @property {string[]} records
 * @property {boolean} isAlone the child must never exist without the records. Only an append with one child ensures that
 *
 * @typedef {{ deferrals: Deferral[], chars: number, stored: Promise<void> }} Group
 */

/** Limits of one append. Each child has two records, and proxies often take at most 1 MB. */
const maxChildren = 200;
const maxChars = 200_000;

export class DeferredChildren {
  #appendQueue;
  /**
   * The group that has not been sent yet.
   * @type {Group | undefined}
   */
  #open;

  /** @param {AppendQueue} appendQueue */
  constructor(appendQueue) {
    this.#appendQueue = appendQueue;
  }

  /**
   * Creates a child, and stores the records. If the cluster has refused this child or another one of the same append,
   * the records are not stored, and the result is the state of this child.
   * @param {Deferral} deferral
   * @returns {Promise<Child | undefined>}
   */
  async create(deferral) {
    const chars = deferral.records.reduce((sum, record) => sum + record.length, deferral.options.length);
    const group = (deferral.isAlone ? undefined : this.#groupWithRoom(chars)) ?? this.#newGroup();
    this.#open = deferral.isAlone ? undefined : group;
    group.chars += chars;
    const index = group.deferrals.push(deferral) - 1;
    try {
      await group.stored;
      return undefined;
    } catch (error) {
      if (error instanceof ChildrenRefused) return error.children[index];
      throw error;
    }
  }

  /** @param {number} chars */
  #groupWithRoom(chars) {
    const group = this.#open;
    if (!group || !this.#appendQueue.endsWith(group.stored)) return undefined;
    return group.deferrals.length < maxChildren && group.chars + chars <= maxChars ? group : undefined;
  }

  /** @returns {Group} */
  #newGroup() {
    /** @type {Deferral[]} */
    const deferrals = [];
    const stored = this.#appendQueue.store(
      () => deferrals.flatMap(({ records }) => records),
      async () => {
        await deferrals[0].key; // meanwhile, steps that were called together with the first one join it
        if (this.#open?.deferrals === deferrals) this.#open = undefined;
        return Promise.all(deferrals.map(async ({ key, options }) => `{"key":"${await key}",${options.slice(1)}`));
      },
    );
    return { deferrals, chars: 0, stored };
  }
}
