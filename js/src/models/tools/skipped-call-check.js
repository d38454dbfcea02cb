// A library can hold a tool call back and return, for example to get an approval of which runlog knows nothing. The run
// would then complete, although nobody has run the tool or was asked. So it fails if its last reply has such a call.
//
// Only the durable tools that the program has bound to the run count. The frontend can run any other tool.
//
// A new host skips a finished step, and so does not see what that step has bound. If such a tool has an open call, a
// step record gets the note `{ boundTool: NAME }`.
import { RunlogError } from "../../errors.js";
import { perObject } from "../../platform/per-object-cache.js";
import { currentScope } from "../../runtime/async-context.js";
import { noteReaders } from "../../steps/completion-checks.js";
import { scopeOf } from "../../steps/scope.js";
import { escaped } from "../../steps/step-names.js";
import { earlierReplies } from "../recorded-model-calls.js";
import { callsIn } from "../reply-record.js";
import { formatNamed } from "../request-recognition.js";
import { eventsWithRetriedRuns, stepBegunBy } from "../run-events.js";
/** @import { Execution, Scope } from "../../types.js" */
/** @import { Reply } from "../reply-record.js" */

/**
 * @typedef {Object} Facts
 * @property {Map<string, Set<Scope | undefined>>} binders for each bound tool: the scopes that have bound it, and still
 *   run. Undefined stands for code outside the run
 * @property {Reply} [lastReply] the last one in the conversation that this host has fetched
 */

/** Returns what the check needs to know about a run. The first call for a run also registers the check at its end. */
export const skippedCallFactsOf = perObject((/** @type {Execution} */ execution) => {
  /** @type {Facts} */
  const facts = { binders: new Map() };
  execution.lastChecks.push((pauses) => (pauses ? undefined : rejectSkippedCall(execution, facts)));
  return facts;
});
noteReaders.set("boundTool", skippedCallFactsOf);

/**
 * Records that the running code has bound a tool.
 * @type {(execution: Execution, name: string) => void}
 */
export function trackBinding(execution, name) {
  const binder = currentScope(execution);
  const facts = skippedCallFactsOf(execution);
  const binders = facts.binders.get(name) ?? new Set();
  if (binders.has(binder)) return;
  facts.binders.set(name, binders.add(binder));
  binder?.onEnd.push(() => {
    binders.delete(binder);
    if (binders.size === 0) noteOpenCalls(execution, binder, lastReplyOf(execution, facts), { isNew: false });
  });
}

/**
 * Has the record of a step name the tools that a reply still needs, and that no new host would bind.
 * @param {Execution} execution
 * @param {Scope} ending the scope of that step's function
 * @param {Reply | undefined} reply
 * @param {{ isNew: boolean }} origin whether that step has fetched the reply, so that none of its tools has begun
 */
export function noteOpenCalls(execution, ending, reply, { isNew }) {
  if (reply?.messageId === undefined) return;
  for (const [tool, binders] of skippedCallFactsOf(execution).binders) {
    if (binders.size > 0 || notedNames(ending).includes(tool)) continue;
    const isOpen = callsOf(reply).some(({ id, name }) => name === tool && (isNew || !execution.toolPlaces.has(id)));
    if (isOpen) ending.note({ boundTool: tool });
  }
}

/**
 * Returns the tools in the notes of the whole run. The outermost scope has all notes.
 * @type {(scope: Scope) => string[]}
 */
const notedNames = ({ outer, notes }) =>
  outer ? notedNames(outer.parent) : notes.flatMap(({ boundTool }) => boundTool ?? []);

/** @type {(execution: Execution, facts: Facts) => Reply | undefined} */
const lastReplyOf = (execution, { lastReply }) =>
  lastReply ?? earlierReplies(execution).findLast(({ messageId }) => messageId !== undefined);

/** @param {Reply} reply */
const callsOf = (reply) => callsIn({ format: formatNamed(reply.format) }, reply);

/** @type {typeof import("../../../models.js").leaveCallsOpen} */
export function leaveCallsOpen(run) {
  // The record of a step keeps its notes, so this also holds on a host that skips the caller.
  scopeOf(run).note({ leavesCallsOpen: true });
}

/**
 * @param {Execution} execution
 * @param {Facts} facts
 */
async function rejectSkippedCall(execution, facts) {
  const boundNames = new Set([...facts.binders.keys(), ...notedNames(execution.scope())]);
  if (boundNames.size === 0 || execution.scope().notes.some(({ leavesCallsOpen }) => leavesCallsOpen)) return;
  const reply = lastReplyOf(execution, facts);
  const calls = reply ? callsOf(reply) : [];
  const notBegun = calls.filter(({ id, name }) => boundNames.has(name) && !execution.toolPlaces.has(id));
  if (notBegun.length === 0) return;
  const [skipped] = await withoutStepOrResult(execution, notBegun);
  if (!skipped) return;
  throw new RunlogError(
    "tool_call_skipped",
    `The model has called ${skipped.name}, but the agent has returned without running that tool. If it needs an approval, call run.interrupt with its toolCallId. If the loop stops on purpose, call leaveCallsOpen(run).`,
  );
}

/**
 * Returns the calls after which the log has neither a result, nor a step that may have run their tool.
 * @param {Execution} execution
 * @param {Array<{ id: string, name: string }>} calls
 */
async function withoutStepOrResult(execution, calls) {
  /** @type {Set<(typeof calls)[number]>} */
  const open = new Set();
  for await (const event of eventsWithRetriedRuns(execution)) {
    const step = stepBegunBy(event);
    for (const call of calls) {
      const type = event.toolCallId === call.id ? event.type : undefined;
      // A tool that cannot tell which call it serves has a step with its own name.
      const isItsStep = step === `tool:${escaped(call.id)}` || step.startsWith(`call:${escaped(call.name)}:`);
      if (type === "TOOL_CALL_START") open.add(call);
      if (type === "TOOL_CALL_RESULT" || isItsStep) open.delete(call);
    }
  }
  return [...open];
}
