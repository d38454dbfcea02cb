// `invoke` runs the agent loop of TanStack's `chat` with steps. A new host runs the loop from its start, and finished
// steps return their results. This file builds the input of `chat`, and calls it.
//
// Most of the work is for interrupts. Say that the last run has asked for the approval of the tool call c1:
// - If this run approves c1, `chat` must get that decision, and must find c1 as the approver saw it.
// - If the user has sent a new message instead, the interrupt is *passed over*, and c1 gets a denial as its result.
import { rejectChangedMessages } from "../conversation/changed-messages-check.js";
import { withoutOverruledDenials } from "../conversation/overruled-denials.js";
import { withNotes } from "../conversation/rejected-attachment-notes.js";
import { filterUntrustedInstructions } from "../conversation/untrusted-instructions.js";
import { needsOf } from "../conversation/interrupts-and-decisions.js";
import { rejectMistakes } from "../options/option-checks.js";
import { flagOf } from "../options/value-checks.js";
import { withResults } from "../records/steps-of-earlier-resumes.js";
import { AgentLoopSteps } from "../steps/agent-loop-steps.js";
import { scopeOf, executionSymbol } from "../steps/scope.js";
import { checkedDecisions, deniedCallIds } from "./approval-decisions.js";
import { idInChatOf, withCallAsShown } from "./approved-call-enforcement.js";
import { trackApprovedCalls } from "./approved-call-tracker.js";
import { approverEdits } from "./approver-edits.js";
import { begunCallIds } from "./cut-off-results.js";
import { interruptedCalls, takenCallIds, withIdsInChat, withIdsOfBranch } from "./interrupted-call-ids.js";
import { InvokeState } from "./invoke-state.js";
import { withWaitingCallsClosed } from "./older-turn-interrupts.js";
import { applyLayouts } from "./reply-layout.js";
import { approvedCallsOf, decisionOn, passedOverInterrupts, planResume } from "./resume-decisions.js";
import { toChatMessages } from "./to-tanstack-messages.js";
import { withToolErrors } from "./tool-errors-in-prompt.js";
/** @import { Execution, Json, RecordContext } from "../types.js" */

/**
 * Runs a chat. tanstack.d.ts describes it.
 * @param {RecordContext & { input?: Json }} run
 * @param {(options: any) => any} chat
 * @param {Json} given
 */
export async function invoke(run, chat, given) {
  const {
    noRepeat = [],
    allowUntrustedInstructions,
    allowUntrustedEdits,
    approvalsNeed,
    toolTimeoutMs,
    storeInstructions,
    ...options
  } = given;
  // `scopeOf` also marks the agent as one with steps. From here on an error fails the run, and no other host tries it.
  const scope = scopeOf(run);
  checkArguments(chat, options, given);
  if (!options.messages) rejectChangedMessages(run, "invoke", "Pass messages: toChatMessages(run.messages)");
  const execution = /** @type {Execution} */ (/** @type {any} */ (run)[executionSymbol]);
  const loop = new AgentLoopSteps(scope, "TanStack AI", { toolTimeoutMs, storeInstructions });
  const state = new InvokeState(loop, execution, continuesEarlierWork(run), options, noRepeat);
  await scope.ready();

  // Read the history, without the denials that this run overrules with an approval.
  const { runId } = run;
  const usesHistory = !options.messages; // a program can pass its own messages instead
  const history = withIdsOfBranch(withoutOverruledDenials(await execution.approved.historyOf(run), runId));
  scope.restoreEarlier(state.tools.context); // what the tools of earlier runs have put into the context object
  // From here on, a tool that needs an approval runs only if a person who may approve it has done so.
  state.restrictApprovals(needsOf("approvalsNeed", approvalsNeed), history.interrupts, runId);

  // Find the approved calls, and deny those that were passed over.
  const approved = await approvedCallsOf(execution, history, runId, options);
  // If an earlier `invoke` of this run has executed one of these calls, the loop reuses its outcome.
  loop.approvedIds = new Set(approved.map(({ interrupt }) => idInChatOf(interrupt)));
  const passedOver = usesHistory ? passedOverInterrupts(history) : [];
  const decidedCalls = interruptedCalls(
    history.interrupts.filter((entry) => entry.byRunId === runId || passedOver.includes(entry)),
  );
  // A new tool call must not get one of these ids, or an old decision could apply to it.
  state.model.takenIds = takenCallIds(history);
  const denials = await state.deny(passedOver.map(({ interrupt }) => interrupt.toolCallId));
  history.messages = withResults(history.messages, denials);

  // Find the decisions for `chat`. A run of `record` has no `input`, so read it from the log if there can be any.
  const input = run.input ?? (history.interrupts.length > 0 ? await execution.input() : {});
  const resume = planResume({ ...input, ...options }, { history, passedOver, runId, usesHistory });
  if (!resume) return ""; // the run only closes older interrupts, so `chat` has nothing to do
  resume.decisions &&= await checkedDecisions(resume.decisions, {
    checks: execution.approved,
    interrupts: history.interrupts,
    allowsUntrusted: flagOf("allowUntrustedEdits", allowUntrustedEdits),
  });

  // Build the messages. A placeholder text replaces each attachment that the model has rejected.
  const readable = withNotes(
    await withToolErrors(execution, options.messages ?? withWaitingCallsClosed(history, resume.decisions ?? [])),
    history.messages,
    await execution.rejected(history.messages, options.adapter.model),
  );
  // Both conversions drop a frontend's system messages, unless the program allows them. If the transcript has renamed a
  // decided call, it gets the model's id back, because `chat` finds the decision by that id.
  const messages = usesHistory
    ? toChatMessages(withIdsInChat(readable, decidedCalls), { allowUntrustedInstructions })
    : filterUntrustedInstructions(readable, allowUntrustedInstructions);
  for (const id of begunCallIds(messages, interruptedCalls(history.interrupts))) state.tools.results.begunIds.add(id);

  // `chat` must execute the approved calls whose decisions it gets, with the arguments that an approver has edited.
  const resumed = approved.filter((call) => decisionOn(call, resume.decisions));
  // The run fails at its end if `chat` has silently skipped one. The tracker tells it which calls `chat` has handled.
  const tracker = trackApprovedCalls(execution.approved, approved, resumed, options.tools);
  state.tools.results.edits = approverEdits(resumed, resume.decisions, history.messages);
  state.tools.results.deniedIds = new Set(deniedCallIds(resume.decisions ?? [], history.interrupts));

  const startChat = () =>
    chat({
      ...options,
      ...state.options,
      // Give each approved call the arguments that its approver saw. Then put the reasoning, texts and tool calls of
      // each reply back into the model's order, which the transcript does not keep.
      messages: applyLayouts(approved.reduce(withCallAsShown, messages)),
      middleware: [...state.options.middleware, tracker.middleware],
      stream: true,
      abortController: loop.controller,
      runId,
      threadId: run.threadId,
      resume: resume.decisions,
      parentRunId: resume.parentRunId,
    });
  // The loop works between its steps, so the host must not release the run as one that only waits.
  const allowRelease = scope.keepRun();
  // The program's own controller ends the loop, too.
  loop.endWith(options.abortController?.signal);
  try {
    const text = await loop.run(() => state.follow(startChat));
    tracker.onChatEnd();
    return text;
  } finally {
    loop.close();
    allowRelease();
  }
}

/**
 * @param {unknown} chat
 * @param {Json} options those for `chat`
 * @param {Json} given all options
 */
function checkArguments(chat, options, given) {
  if (typeof chat !== "function" || !options.adapter)
    throw new TypeError("invoke: give the function chat of TanStack AI, and its options");
  rejectMistakes("invoke of TanStack AI", given);
  for (const name of ["outputSchema", "subagents"])
    if (options[name]) throw new TypeError(`invoke: ${name} does not work with steps. Call chat inside of a step`);
}

/**
 * Reports whether an earlier host or a failed run has done a part of the loop.
 * @param {RecordContext} run
 */
const continuesEarlierWork = (run) => run.takenOver || run.retryOf !== undefined;
