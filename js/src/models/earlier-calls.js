// A run can end before the tool of a call has run, usually to ask for an approval. A later run then gives that call its result.
import { shortIdOf } from "../call-ids.js";
import { asSent } from "../history.js";
import { workingAgents } from "../steps/agents.js";
import { escaped } from "../steps/scope.js";
import { objectsIn, parsed } from "./format.js";

/**
 * @typedef {import("./format.js").Json} Json
 * @typedef {import("../steps/steps.js").Steps} Steps
 * @typedef {Object} EarlierCall
 * @property {string} id in the conversation
 * @property {string} name
 * @property {unknown} args
 * @property {boolean} isApproved whether this run answers a question about it, and not with a no
 * @property {string} [place] the prefix of the scope in which its tool has begun. A new host can skip that scope
 */

/** @type {WeakMap<Steps, Promise<EarlierCall[]>>} */
const runs = new WeakMap();

/** How an export begins the result of a call that has none. */
const noResult = /^(No result of this|This call was inter)/;

/**
 * earlierCallsOf returns the calls of earlier runs that a run may answer, those of the newest message first.
 * @param {Steps} steps
 */
export function earlierCallsOf(steps) {
  const calls = runs.get(steps) ?? readCalls(steps);
  runs.set(steps, calls);
  void steps.track(calls); // the agent need not await its tool
  return steps.keep(() => calls);
}

/** @param {Steps} steps @returns {Promise<EarlierCall[]>} */
async function readCalls(steps) {
  const context = workingAgents.get(steps);
  await steps.ready();
  const { messages, answers } = await steps.question(context?.messages), resumes = answers.length > 0;
  const answered = new Set(objectsIn(messages).map(({ toolCallId }) => toolCallId));
  // If a question has opened again, its tool can have a result already. The same step then returns that.
  const isOpen = (/** @type {Json} */ { id }) => (steps.earlier.callIds.has(id) ? resumes : !answered.has(id));
  const agreeing = answers.filter(({ status, payload }) => status === "resolved" && (payload?.approved ?? payload) !== false);
  const approved = await Promise.all(agreeing.map(({ toolCallId }) => shortIdOf(toolCallId) ?? asSent(toolCallId ?? "")));
  const said = objectsIn(messages).filter(({ role }) => role === "assistant").slice(resumes ? 0 : -1).reverse();
  const calls = said.flatMap(({ toolCalls }) => objectsIn(toolCalls)).filter(isOpen);
  const begun = calls.length > 0 ? steps.past.records.flatMap(({ begin }) => begin ?? []) : [];
  return calls.map(({ id, function: called }) => {
    const step = `tool:${escaped(id)}#1`, place = begun.find((name) => `/${name}`.endsWith(`/${step}`))?.slice(0, -step.length);
    return { id, name: called?.name, args: parsed(called?.arguments), isApproved: approved.includes(asSent(id)), place };
  });
}

/**
 * endOfResults returns up to where the log has the results that a run has given to earlier calls so far, if it can have given any.
 * That is a step, because a new host would also find the results that have come later.
 * @param {Steps} steps
 * @param {import("../steps/scope.js").Scope} scope
 * @returns {Promise<import("../history.js").Position | undefined>}
 */
export async function endOfResults(steps, scope) {
  if ((await earlierCallsOf(steps)).length + steps.earlier.results.length > 0) return scope.step("history:results", () => steps.position());
}

/**
 * takeResults gives the calls of an export the results that only a later export has.
 * @param {Json[]} exported
 * @param {Json[]} later
 */
export function takeResults(exported, later) {
  const idOf = (/** @type {Json} */ result) => result.tool_call_id ?? result.tool_use_id;
  const resultsIn = (/** @type {Json[]} */ messages) => messages.flatMap((message) => [message, ...objectsIn(message.content)]).filter(idOf);
  const results = new Map(resultsIn(later).map((result) => [idOf(result), result]));
  for (const result of resultsIn(exported)) if (noResult.test(result.content)) Object.assign(result, results.get(idOf(result)));
}
