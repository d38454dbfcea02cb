// If a run resumes an interrupt and does not finish, the interrupt reopens. The next run that resumes it must not
// repeat the effects of the first. So it continues the steps of that earlier run. The node has decided which steps
// count.
/** @import { Finished, Json } from "../types.js" */

/**
 * @typedef {Object} EarlierStep
 * @property {string} [toolCallId] of a tool
 * @property {string} [originalId] the id in the events, if the transcript has another one
 * @property {string} runId where the step first began
 * @property {string} name
 * @property {boolean} [answered] whether the conversation has a result for the call
 * @property {Json} [result] the TOOL_CALL_RESULT that the conversation lacks
 * @property {Array<{ event: any, events?: any[] }>} records of the step, and of the steps inside a tool
 */

/** Gives each earlier step to the step of this run that continues it. */
export class UnfinishedSteps {
  /** @type {EarlierStep[]} */
  #tools;
  #others;
  /** The TOOL_CALL_RESULTs that this run owes to the conversation. */
  results;
  /**
   * The records of the tools that have ended.
   * @type {Finished[]}
   */
  finishedTools;
  /** The ids of the calls whose tools have begun. */
  callIds;

  /** @param {EarlierStep[]} steps */
  constructor(steps) {
    this.#tools = steps.filter(({ toolCallId }) => toolCallId !== undefined);
    this.callIds = new Set(this.#tools.map(({ toolCallId }) => toolCallId));
    this.#others = new Map(steps.filter(({ toolCallId }) => toolCallId === undefined).map((step) => [step.name, step]));
    this.results = steps.flatMap(({ result, toolCallId }) => (result ? [{ event: result, toolCallId }] : []));
    this.finishedTools = this.#tools.flatMap(
      ({ name, records }) => records.find(({ event }) => event.step === name)?.event ?? [],
    );
  }

  /**
   * Returns the earlier tool of a call. From then on, the id means another call.
   * @param {string} id
   */
  takeTool(id) {
    const tool =
      this.#tools.find(({ toolCallId }) => toolCallId === id) ??
      this.#tools.find(({ originalId }) => originalId === id);
    this.#tools = this.#tools.filter((other) => other !== tool);
    return tool;
  }

  /** @param {string} name of a step that is no tool */
  step(name) {
    return this.#others.get(name);
  }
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
 * Returns a conversation in which these results follow their calls. They replace what a call has: a denial, or a
 * result from the frontend that does not know of the effect.
 * @param {any[]} messages
 * @param {Json[]} results TOOL_CALL_RESULTs
 */
export function withResults(messages, results) {
  const all = messages.filter((message) => !results.some(({ toolCallId }) => toolCallId === message.toolCallId));
  for (const { messageId: id, toolCallId, content, metadata } of results) {
    let at = all.findLastIndex(({ toolCalls }) => toolCalls?.some((/** @type {any} */ call) => call.id === toolCallId));
    if (at < 0 || all.some((message) => message.toolCallId === toolCallId)) continue;
    while (all[at + 1]?.role === "tool") at++;
    all.splice(at + 1, 0, { id, role: "tool", toolCallId, content, ...(metadata && { metadata }) });
  }
  return all;
}
