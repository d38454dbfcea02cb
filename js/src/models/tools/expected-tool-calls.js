// When a model's reply has tool calls, the provider's library will soon invoke their tools. It may not tell a tool
// which call it serves. So the durable fetch registers the calls here, and a durable tool looks its call up.
import { canonicalJson } from "../../json.js";
import { perObject } from "../../platform/per-object-cache.js";
import { pause } from "../../platform/timers.js";
/** @import { Scope } from "../../types.js" */

/**
 * @typedef {Object} ToolCall a tool call in a reply of the model
 * @property {string} id in the conversation
 * @property {string} [sentId] the id that the library knows
 * @property {string} name
 * @property {unknown} args
 * @property {boolean} isSilent whether its reply stays out of the conversation
 * @property {import("../../types.js").Json} [copiedResult] the TOOL_CALL_RESULT that an earlier host has copied from a
 *   request, because no step had stored one
 *
 * @typedef {Object} DeliveredReply
 * @property {number} deliveredAt the time at which the library has got the reply
 * @property {ToolCall[]} calls
 *
 * @typedef {ToolCall & { reply: DeliveredReply, mayHaveRun?: boolean }} ExpectedCall a tool call that still waits for
 *   its invocation. `mayHaveRun` is set if an ambiguous invocation may have been for this call
 */

/** How long the tools of a reply have to begin, before the library gets another reply with an equal call. */
const headStartMs = 3000;
/** How often a reply checks whether those tools have begun. */
const pollMs = 5;

/**
 * The names of all durable tools.
 * @type {Set<string>}
 */
export const durableToolNames = new Set();

/**
 * The name of each durable tool, by its function.
 * @type {WeakMap<Function, string>}
 */
export const nameByDurableTool = new WeakMap();

/**
 * Returns the expected calls of a scope, which is the agent or the function of one step. Scopes do not share them,
 * because a new host skips finished steps, and would then match differently.
 */
export const expectedCallsOf = perObject((/** @type {Scope} */ scope) => new ExpectedToolCalls(scope));

class ExpectedToolCalls {
  #scope;
  /**
   * The calls that wait for their invocation, newest reply first.
   * @type {ExpectedCall[]}
   */
  #waiting = [];
  /** @type {Set<string>} */
  #begunIds = new Set();

  /** @param {Scope} scope */
  constructor(scope) {
    this.#scope = scope;
  }

  /**
   * Registers the tool calls of a reply, and resolves when the library may get the reply. If parallel agents get equal
   * calls, their tools cannot tell them apart. So this waits a while for the tool of the earlier call to begin.
   * @param {ToolCall[]} calls
   */
  async expect(calls) {
    const reply = { deliveredAt: 0, calls };
    const newCalls = calls.map((call) => ({ ...call, reply }));
    while (this.#waiting.some((call) => needsHeadStart(call, newCalls)) && !this.#scope.isStopped) await pause(pollMs);
    reply.deliveredAt = performance.now();
    this.#waiting.unshift(...newCalls);
  }

  /**
   * Stops expecting some tool calls, because a request to the model has their results already.
   * @param {Array<string | undefined>} ids
   */
  close(ids) {
    const closedIds = new Set(ids);
    this.#waiting = this.#waiting.filter(({ id }) => !closedIds.has(id));
  }

  /** @param {string} name of a tool */
  withName(name) {
    return this.#waiting.filter((call) => call.name === name);
  }

  /**
   * Returns the waiting calls that the library knows by an id. There can be several, because providers reuse ids.
   * @param {string | undefined} sentId
   */
  withSentId(sentId) {
    return sentId === undefined ? [] : this.#waiting.filter((call) => call.sentId === sentId);
  }

  /**
   * Records that the tool of a call begins, and stops expecting that call.
   * @param {{ id: string }} call of this run or of an earlier one
   */
  markBegun(call) {
    this.#waiting = this.#waiting.filter((waiting) => waiting !== call);
    this.#begunIds.add(call.id);
  }

  /** @param {string} id */
  hasBegun(id) {
    return this.#begunIds.has(id);
  }
}

/**
 * Reports whether a waiting call of a durable tool is recent, and equals one of the new calls.
 * @param {ExpectedCall} waiting
 * @param {ToolCall[]} newCalls
 */
const needsHeadStart = (waiting, newCalls) =>
  durableToolNames.has(waiting.name) &&
  performance.now() < waiting.reply.deliveredAt + headStartMs &&
  newCalls.some(({ name, args }) => name === waiting.name && canonicalJson(args) === canonicalJson(waiting.args));
