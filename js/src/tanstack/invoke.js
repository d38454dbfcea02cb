// `invoke` runs the agent loop of TanStack's `chat` with steps. A new host runs the loop from its start, and finished
// steps return their results. This file builds the input of `chat` from the thread's history and from the decisions on
// its interrupts, and then calls it. If the program passes its own `messages`, these are used instead of the history.
import { callIn } from "../cluster/interrupt-call-lookup.js";
import { withoutOverruledDenials } from "../conversation/overruled-denials.js";
import { withNotes } from "../conversation/rejected-attachment-notes.js";
import { forModel } from "../conversation/untrusted-instructions.js";
import { needsOf } from "../conversation/interrupts-and-decisions.js";
import { callEvents } from "../events.js";
import { rejectMistakes } from "../options/option-checks.js";
import { withResults } from "../records/steps-of-earlier-resumes.js";
import { LoopSteps } from "../steps/agent-loop-steps.js";
import { scopeOf, stepsSymbol } from "../steps/scope.js";
import { idInChatOf, approvalTracker, withCallAsShown } from "./approved-call-enforcement.js";
import { interruptedCalls, takenCallIds, withIdsInChat, withIdsOfBranch } from "./interrupted-call-ids.js";
import { InvokeState } from "./invoke-state.js";
import { withWaitingCallsClosed } from "./older-turn-interrupts.js";
import { applyLayouts } from "./reply-layout.js";
import { approvedCallsOf, passedOverInterrupts, planResume } from "./resume-decisions.js";
import { toChatMessages } from "./to-tanstack-messages.js";
/** @import { ApprovedCall } from "../steps/approved-call-checks.js" */
/** @import { History, Json, RecordContext, Steps } from "../types.js" */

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
    approvalsNeed,
    toolTimeoutMs,
    storeInstructions,
    ...options
  } = given;
  // `scopeOf` also marks the agent as one with steps. From here on an error fails the run, and no other host tries it.
  const scope = scopeOf(run);
  checkArguments(chat, options, given);
  // `steps` makes the calls of this one loop into steps. `runSteps`, below, is the execution of the whole run.
  const steps = new LoopSteps(scope, "TanStack AI", { toolTimeoutMs, storeInstructions });
  const state = new InvokeState(steps, continuesEarlierWork(run), options, noRepeat);
  await scope.ready();

  // Read the history. Drop the denials that this run overrules with an approval, and give each interrupt the id that
  // its tool call has on this branch.
  const { runId } = run;
  const usesHistory = !options.messages;
  const runSteps = /** @type {Steps} */ (/** @type {any} */ (run)[stepsSymbol]);
  const history = withIdsOfBranch(withoutOverruledDenials(await runSteps.approved.historyOf(run), runId));
  // Restore the values that the tools of earlier runs have put into the context object.
  scope.restoreEarlier(state.tools.context);
  // With `approvalsNeed`, only an approval whose sender the cluster has checked lets a tool run.
  state.restrictApprovals(needsOf("approvalsNeed", approvalsNeed), history.interrupts, runId);

  // Find the calls that this run has approved. An interrupt is "passed over" if the user has sent a new message instead
  // of a decision. `state.deny` below denies its call.
  const approved = await approvedCallsOf(runSteps, history, runId, options);
  steps.approvedIds = new Set(approved.map(({ interrupt }) => idInChatOf(interrupt)));
  const passedOver = usesHistory ? passedOverInterrupts(history) : [];
  // A call can have two ids: if the model reuses one, the transcript renames the newer call. `chat` finds a decision
  // by the model's id, so `withIdsInChat` below gives that id back to each decided call.
  const decidedCalls = interruptedCalls(
    history.interrupts.filter((entry) => entry.byRunId === runId || passedOver.includes(entry)),
  );
  state.model.takenIds = takenCallIds(history); // a new call must not get one, or an old decision would fit it
  const denials = await state.deny(passedOver.map(({ interrupt }) => interrupt.toolCallId));
  history.messages = withResults(history.messages, denials);

  // Find the decisions for `chat`. A run of `record` has no `input`, so read that from the log. Without interrupts,
  // nothing can be decided: `input` is then `false`, which spreads to no fields.
  const input = run.input ?? (history.interrupts.length > 0 && (await runSteps.input()));
  const resume = planResume({ ...input, ...options }, { history, passedOver, runId, usesHistory });
  if (!resume) return ""; // the run only closes older interrupts, so `chat` has nothing to do

  // Build the messages. A placeholder text replaces each attachment that the model has rejected.
  const readable = withNotes(
    options.messages ?? withWaitingCallsClosed(history, resume.decisions ?? []),
    history.messages,
    await runSteps.rejected(history.messages, options.adapter.model),
  );
  // The history and the program's own messages both lose a frontend's system messages, unless the program allows them.
  const messages = usesHistory
    ? toChatMessages(withIdsInChat(readable, decidedCalls), { allowUntrustedInstructions })
    : forModel(readable, allowUntrustedInstructions);

  // `resumed` is the part of `approved` whose decisions `chat` gets. `runSteps.approved` tracks the approved calls of
  // the whole run. The middleware `tracker` notices if `chat` skips a resumed call.
  const resumed = approved.filter((call) => decisionOn(call, resume.decisions));
  const { ended: onChatEnd, ...tracker } = approvalTracker(runSteps.approved, approved, resumed, options.tools);
  state.tools.edits = approverEdits(resumed, resume.decisions, history.messages);

  const startChat = () =>
    chat({
      ...options,
      ...state.options,
      // Give each approved call the arguments that its approver saw. Then put the reasoning, texts and tool calls of
      // each reply back into the model's order, which the transcript does not keep.
      messages: applyLayouts(approved.reduce(withCallAsShown, messages)),
      middleware: [...state.options.middleware, tracker],
      stream: true,
      abortController: steps.controller,
      runId,
      threadId: run.threadId,
      resume: resume.decisions,
      parentRunId: resume.parentRunId,
    });
  // The loop works between its steps, so the host must not give the run up as one that only waits. `releaseRun` only
  // lifts this ban.
  const releaseRun = scope.keepRun();
  steps.endWith(options.abortController?.signal);
  try {
    const text = await steps.run(() => state.follow(startChat));
    onChatEnd();
    return text;
  } finally {
    steps.close();
    releaseRun();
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

/**
 * @param {ApprovedCall} call
 * @param {any[] | undefined} decisions
 */
const decisionOn = ({ interrupt }, decisions) => decisions?.find(({ interruptId }) => interruptId === interrupt.id);

/**
 * Returns the events for each call whose arguments an approver has edited, by the id that the call has in `chat`.
 * @param {ApprovedCall[]} calls
 * @param {any[] | undefined} decisions
 * @param {History["messages"]} messages
 */
function approverEdits(calls, decisions, messages) {
  /** @type {Map<string, object[]>} */
  const edits = new Map();
  for (const call of calls) {
    const { editedArgs = null } = decisionOn(call, decisions).payload ?? {}; // the program can pass its own `resume`
    if (editedArgs !== null) edits.set(idInChatOf(call.interrupt), editOf({ ...call, editedArgs }, messages));
  }
  return edits;
}

/**
 * Returns the events that give a call the arguments of its approver.
 * @param {ApprovedCall} call
 * @param {History["messages"]} messages
 */
function editOf({ id, name, interrupt, editedArgs }, messages) {
  const caller = messages.findLast(({ toolCalls }) => toolCalls?.some((/** @type {any} */ call) => call.id === id));
  return callEvents({
    parentMessageId: caller?.id,
    toolCallId: idInChatOf(interrupt),
    toolCallName: name,
    args: JSON.stringify(editedArgs),
    metadata: callIn(messages, id)?.metadata,
  });
}
