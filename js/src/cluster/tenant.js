// Adds the prefix of a client's tenant to the ids that it sends, and removes it from those that it receives.
import { grantsOf } from "./credential-checks.js";
import { isTaken } from "../events.js";
/** @import { Grant, Nodes } from "../types.js" */

/** The fields that contain the id of a run, a thread or a schedule. */
const idFields = [
  "runId",
  "threadId",
  "parentRunId",
  "byRunId",
  "resultRunId",
  "callerRunId",
  "takenBy",
  "retryOf",
  "firstRunId",
  "scheduleId",
  "lastRunId",
];
/** The fields of a thread whose values have such ids themselves. */
const nestedFields = ["activeRun", "runs", "queued", "interrupts", "groups", "example"];
/** The fields of a grant that say what it applies to. */
const grantTargetFields = ["prefix", "thread", "run", "stream"];

/**
 * Returns a copy of an object in which `change` has replaced the values of some fields.
 * @template T
 * @param {T} object
 * @param {string[]} fields
 * @param {(value: any) => unknown} change
 * @returns {T}
 */
function translate(object, fields, change) {
  if (typeof object !== "object" || object === null) return object;
  const copy = /** @type {any} */ ({ ...object });
  for (const field of fields) if (copy[field] !== undefined) copy[field] = change(copy[field]);
  return copy;
}

const isAboutRun = (/** @type {any} */ event) => typeof event?.type === "string" && event.type.startsWith("RUN_");
const isAboutQueue = (/** @type {any} */ event) =>
  event?.type === "CUSTOM" && event.name === "runlog.queued" && Array.isArray(event.value?.runIds);

/**
 * Translates between the ids of a program and those of the cluster. With the tenant `acme`, the program's `chat-1`
 * is `acme:chat-1` in the cluster. So a library or a frontend can choose ids, and they always belong to this tenant.
 */
export class Tenant {
  #nodes;

  /**
   * @param {Nodes} nodes
   * @param {string} [name]
   */
  constructor(nodes, name = "") {
    this.#nodes = nodes;
    const plain = String(name).replace(/:$/, "");
    if (plain.includes(":"))
      throw new TypeError(
        `runlog: the tenant ${JSON.stringify(name)} contains ":". A tenant is the part of an id before the first ":"`,
      );
    /** The prefix of the ids in the cluster. It is empty if the program has no tenant. Then nothing is translated. */
    this.prefix = plain && `${plain}:`;
  }

  /**
   * Returns the id that the cluster has. An id that has its tenant already stays as it is.
   * @template T
   * @param {T} id
   * @returns {T}
   */
  inCluster(id) {
    if (typeof id !== "string" || id.startsWith(this.prefix)) return id;
    return /** @type {any} */ (this.prefix + id);
  }

  /**
   * The reverse of `inCluster`.
   * @template T
   * @param {T} id
   * @returns {T}
   */
  inProgram(id) {
    if (typeof id !== "string" || !id.startsWith(this.prefix)) return id;
    const unprefixed = id.slice(this.prefix.length);
    // The prefix stays if `inCluster` could not restore the id without it.
    if (unprefixed === "" || unprefixed.startsWith(this.prefix)) return id;
    return /** @type {any} */ (unprefixed);
  }

  /**
   * Returns an object with the ids of the cluster.
   * @template T
   * @param {T} object
   * @returns {T}
   */
  sent(object) {
    return this.prefix ? translate(object, idFields, (id) => this.inCluster(id)) : object;
  }

  /**
   * Returns an object with the ids of the program: a run, a thread with its runs, or an interrupt.
   * @template T
   * @param {T} object
   * @returns {T}
   */
  received(object) {
    if (!this.prefix) return object;
    const translateNested = (/** @type {any} */ value) =>
      Array.isArray(value) ? value.map((item) => this.received(item)) : this.received(value);
    const withProgramIds = translate(object, idFields, (id) => this.inProgram(id));
    return translate(withProgramIds, nestedFields, translateNested);
  }

  /**
   * Returns a grant with the ids of the cluster.
   * @param {Grant} grant
   */
  grant(grant) {
    return translate(grant, grantTargetFields, (id) => this.inCluster(id));
  }

  /**
   * Returns an event with the ids of the cluster. Only the RUN_* events contain such ids.
   * @param {any} event
   */
  sentEvent(event) {
    return isAboutRun(event) ? this.sent(event) : event;
  }

  /**
   * Returns an event with the ids of the program.
   * @param {any} event
   */
  receivedEvent(event) {
    if (isAboutQueue(event))
      return {
        ...event,
        value: { ...event.value, runIds: event.value.runIds.map((/** @type {string} */ id) => this.inProgram(id)) },
      };
    // The event `runlog.taken` names a queued run whose messages this run has taken over.
    if (isTaken(event)) return { ...event, value: this.received(event.value) };
    return isAboutRun(event) ? this.received(event) : event;
  }

  /**
   * Returns an id for a run that the program does not name, or undefined if the cluster should choose one. A node with
   * access control gives the run the tenant of its thread, and a credential for one thread may not name runs. A node
   * without access control gives the run no tenant, so the client must choose the id.
   * @param {string | undefined} threadId
   * @param {string} key the same key gives the same id
   * @param {AbortSignal} [signal]
   * @returns {Promise<string | undefined>}
   */
  async newRun(threadId, key, signal) {
    if (this.prefix === "") return undefined;
    // `grantsOf` returns undefined if the cluster has no access control.
    if (threadId !== undefined && (await grantsOf(this.#nodes, { signal }))) return undefined;
    return this.inCluster(key);
  }
}
