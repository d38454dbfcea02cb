// Writes the records of one private list in one run. The node computes the list from them: see `projection/privatelist`.
//
// A host only finds out what is new. Its *pool* is the list with which the run has begun, followed by each new item that
// this host has stored since. A save consists of ranges of the pool:
//
//   {"list": "chat", "id": "b", "after": "a", "at": 2, "add": ["x"]}     The pool gets a third item.
//   {"list": "chat", "id": "c", "after": "b", "keep": [[1, 3]]}          The list is now its last two items.
//
// These records are no steps. So they have no place in the order of a replay, and can follow a Stop or a failure.
import { RunlogError } from "../errors.js";
import { stepRecord } from "../events.js";
import { checkOneAppend, serializeEvent, splitIntoBatches } from "../lease/append-size-limits.js";
/** @import { HeldRun, Json } from "../types.js" */

/** The limits of a node. An item has three objects and arrays around it. */
const maxItems = 1 << 20;
const maxBytes = 256 << 20;
const maxItemDepth = 256 - 3;

/**
 * @typedef {Object} Found what the node says about the list with which a run begins
 * @property {string} [id]
 * @property {Array<{ items?: Json[], known?: [number, number] }>} parts
 * @property {boolean} [partial]
 * @property {boolean} [begun]
 * @property {number} [saves]
 * @property {string} [needsRun]
 * @property {boolean} [overdue]
 */

export class ListStore {
  #name;
  #write;
  /** The items of the pool, as JSON. */
  #pool;
  #poolId;
  #needsRun;
  /** @type {Map<string, number>} */
  #indexes = new Map();
  /** How often the agent has saved outside steps. */
  saves = 0;

  /**
   * @param {HeldRun} heldRun
   * @param {string} name
   * @param {Found} found
   * @param {string[]} items of that list, as JSON
   * @param {(event: string) => void} write
   */
  constructor(heldRun, name, { id, needsRun, overdue, partial }, items, write) {
    this.#name = name;
    this.#write = write;
    // A copy of all items needs no earlier run. So it frees the runs that are overdue, and ends a loss.
    const buildsOnFound = id !== undefined && !overdue && !partial;
    this.#pool = buildsOnFound ? [...items] : [];
    this.#poolId = buildsOnFound ? id : "";
    this.#needsRun = buildsOnFound ? needsRun : heldRun.runId;
    for (const [index, item] of this.#pool.entries()) if (!this.#indexes.has(item)) this.#indexes.set(item, index);
  }

  /**
   * Writes the items that are new, and returns the record that saves the list.
   * @param {string[]} items as JSON
   * @param {unknown[]} [values] from which a caller has made them
   */
  recordOf(items, values = []) {
    checkSize(items);
    for (const [at, value] of values.entries()) if (!this.#indexes.has(items[at])) checkIsJson(value, `items[${at}]`);
    this.#addToPool([...new Set(items.filter((item) => !this.#indexes.has(item)))]);

    /** @type {Array<[number, number]>} */
    const keep = [];
    for (const item of items) {
      const last = keep.at(-1);
      const index = /** @type {number} */ (this.#indexes.get(item));
      if (last && this.#pool[last[1]] === item) last[1]++;
      else keep.push([index, index + 1]);
    }
    return this.#nextRecord({ keep, saves: this.saves, needsRun: this.#needsRun });
  }

  /** @param {string[]} items */
  #addToPool(items) {
    for (const batch of splitIntoBatches(items)) {
      const record = this.#nextRecord({ at: this.#pool.length, add: batch.map((item) => JSON.parse(item)) });
      this.#write(checkOneAppend([serializeEvent(stepRecord(record))])[0]);
      for (const item of batch) this.#indexes.set(item, this.#pool.push(item) - 1);
      this.#poolId = record.id;
    }
  }

  /** @param {object} fields */
  #nextRecord(fields) {
    return { list: this.#name, id: crypto.randomUUID(), after: this.#poolId, ...fields };
  }
}

/**
 * No later run could read a larger list.
 * @param {string[]} items
 */
function checkSize(items) {
  const mayBeTooLarge = 3 * items.reduce((chars, item) => chars + (item?.length ?? 0), 0) > maxBytes;
  const bytes = mayBeTooLarge ? items.reduce((sum, item) => sum + new TextEncoder().encode(item).length, 0) : 0;
  if (items.length > maxItems || bytes > maxBytes)
    throw new RunlogError("too_large", `a private list can have ${maxItems} items and ${maxBytes >> 20} MiB`);
}

/**
 * Rejects a value that a later run would get as another one, such as a Date or a Map.
 * @param {any} value
 * @param {string} path
 */
function checkIsJson(value, path, depth = 1) {
  if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return;
  const isPlain = typeof value === "object" && [Object.prototype, null].includes(Object.getPrototypeOf(value));
  if (!isPlain && !Array.isArray(value)) throw new TypeError(`save: ${path} is not JSON. Convert it first`);
  if (depth > maxItemDepth) throw new RunlogError("too_large", "an event can have 256 levels of objects and arrays");
  for (const [key, part] of isPlain ? Object.entries(value) : value.entries()) {
    const isAbsentField = isPlain && part === undefined;
    if (!isAbsentField) checkIsJson(part, `${path}.${key}`, depth + 1);
  }
}
