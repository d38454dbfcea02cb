// A person approves a tool call, and a run resumes the interrupt and executes the tool. If that run does not finish,
// the interrupt reopens, and another run resumes it. The second run must not repeat the effects of the first. So it
// continues the steps of that *earlier run*.
//
// The node selects those steps, and sends them with the step records. This file looks them up, and adds their tool
// results to a conversation.
import { resultEvent, withheldResult } from "../events.js";
import { escaped } from "../steps/step-names.js";
import { failedResultEvent } from "./failed-tool-results.js";
import { errorOf } from "./failures.js";
import { prefixOf, withoutNumber } from "./step-record.js";
/** @import { Finished, Json } from "../types.js" */

/**
 * @typedef {Object} EarlierStep
 * @property {string} [toolCallId] of a tool
 * @property {string} [originalId] the id in the events, if the transcript has another one
 * @property {string} runId where the step first began
 * @property {string} name
 * @property {boolean} [answered] whether the conversation has a result for the call
 * @property {boolean} [kept] whether the outcome counts even if the step may repeat, as in a retry
 * @property {Json} [result] the TOOL_CALL_RESULT that the conversation lacks
 * @property {Array<{ event: any, events?: any[] }>} records of the step, and of the steps inside a tool
 */

/**
 * The steps of the earlier runs. Those runs have not finished, but a step can have its result. A tool is found by its
 * tool call id, and any other step by its name.
 */
export class EarlierRunSteps {
  /** @type {EarlierStep[]} */
  #tools;
  #others;
  /** The names, without their numbers, of those others that a host has marked as unordered. */
  #unordered;
  /** The TOOL_CALL_RESULTs of earlier tools that the conversation lacks. This run must store them. */
  results;
  /**
   * The records of the tools that have ended.
   * @type {Finished[]}
   */
  finishedTools;
  /** The ids of the calls whose tools have begun. */
  callIds;
  /**
   * The names of the kept steps that this host has called.
   * @type {Set<string>}
   */
  reached = new Set();

  /** @param {EarlierStep[]} steps */
  constructor(steps) {
    this.#tools = steps.filter(({ toolCallId }) => toolCallId !== undefined);
    this.callIds = new Set(this.#tools.map(({ toolCallId }) => toolCallId));
    this.#others = new Map(steps.filter(({ toolCallId }) => toolCallId === undefined).map((step) => [step.name, step]));
    const marked = [...this.#others.values()].filter(({ records }) => records.some(({ event }) => event.unordered));
    this.#unordered = new Set(marked.map(({ name }) => withoutNumber(name)));
    this.results = steps.flatMap((step) => (step.result ? [{ ...resultOf(step), toolCallId: step.toolCallId }] : []));
    this.finishedTools = this.#tools.flatMap(
      ({ name, records }) => records.find(({ event }) => event.step === name)?.event ?? [],
    );
  }

  /**
   * Removes and returns the earlier step of a tool call. Models can reuse an id, so its next use is a new tool call.
   * @param {string} id
   */
  takeTool(id) {
    const tool =
      this.#tools.find(({ toolCallId }) => toolCallId === id) ??
      this.#tools.find(({ originalId }) => originalId === id) ??
      // An interrupt names its call by the id in the whole thread, which has a suffix if another branch has used it.
      this.#tools.find(({ name }) => name === `${prefixOf(name)}tool:${escaped(id)}#1`);
    this.#tools = this.#tools.filter((other) => other !== tool);
    return tool;
  }

  /**
   * Returns the earlier step with a name. It does not find tools.
   * @param {string} name
   */
  step(name) {
    return this.#others.get(name);
  }

  /**
   * Reports whether this run has yet to reach a step whose outcome it keeps.
   * @param {(name: string) => boolean} isFinished in this run, on an earlier host
   */
  hasKeptStepAhead(isFinished) {
    /** @type {(name: string) => boolean} */
    const isPassed = (name) =>
      this.reached.has(name) || isFinished(name) || (name.includes("/") && isPassed(prefixOf(name).slice(0, -1)));
    return [...this.#others.values()].some(({ name, kept }) => kept && !isPassed(name));
  }

  /**
   * Reports whether a step shares its name with earlier steps that have had no fixed order.
   * @param {string} name
   */
  isUnordered(name) {
    return this.#unordered.size > 0 && this.#unordered.has(withoutNumber(name));
  }
}

/**
 * Returns the result that the conversation lacks. The node must not show the value of a step `execute:ID`, which
 * middleware could still change, and sends "interrupted" instead. If that tool has finished, its result is withheld.
 * @param {EarlierStep} step
 * @returns {{ event: Json, toolError?: string }} `toolError` is the exception that the result hides
 */
function resultOf({ name, records, result = {} }) {
  const failure = result.metadata?.failed && records.find(({ event }) => event.step === name && event.error)?.event;
  if (failure)
    return { event: failedResultEvent(result.toolCallId, errorOf(failure, { name })), toolError: failure.error };
  const isHeld = name.startsWith(`${prefixOf(name)}execute:`);
  const hasOutput = records.some(({ event }) => event.step === name && event.value && !event.value.question);
  return { event: isHeld && hasOutput ? resultEvent(result.toolCallId, withheldResult) : result };
}

/**
 * Reports whether a conversation has a call without a result.
 * @param {Json[]} messages
 */
export function hasOpenCalls(messages) {
  const withResult = new Set(messages.map(({ toolCallId }) => toolCallId));
  return messages.some(({ toolCalls }) => toolCalls?.some((/** @type {any} */ { id }) => !withResult.has(id)));
}

/**
 * Returns a conversation in which each of these results follows its tool call. It replaces any result that the call
 * has, such as a denial, or a result from a frontend that does not know that the tool has run.
 * @param {any[]} messages
 * @param {Json[]} results TOOL_CALL_RESULTs
 */
export function withResults(messages, results) {
  const all = messages.filter((message) => !results.some(({ toolCallId }) => toolCallId === message.toolCallId));
  for (const { messageId: id, toolCallId, content, metadata } of results) {
    let at = all.findLastIndex(({ toolCalls }) => toolCalls?.some((/** @type {any} */ call) => call.id === toolCallId));
    // Skip a result whose call is not in the conversation, and a second one in `results` for the same call.
    if (at < 0 || all.some((message) => message.toolCallId === toolCallId)) continue;
    while (all[at + 1]?.role === "tool") at++;
    all.splice(at + 1, 0, { id, role: "tool", toolCallId, content, ...(metadata && { metadata }) });
  }
  return all;
}
