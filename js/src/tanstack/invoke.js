// `invoke` runs the agent loop of TanStack's `chat` with steps. A new host runs the loop from its start, and finished
// steps return their results. durable-model.js and durable-tools.js make the steps. This file builds the input of
// `chat` from the thread's history, and stores what `chat` yields.
//
// Most of the work concerns approvals. `chat` gets the decisions on interrupts as `resume`, and looks for their tool
// calls in the messages by id. Models can reuse an id, and the transcript then renames the newer call. So a tool call
// can have two ids. If the program passes its own `messages`, these are used instead of the history.
import { callIn } from "../cluster/interrupt-call-lookup.js";
import { withoutOverruledDenials } from "../conversation/overruled-denials.js";
import { withNotes } from "../conversation/rejected-attachment-notes.js";
import { findCall, openCallIds } from "../conversation/call-ids.js";
import { forModel } from "../conversation/untrusted-instructions.js";
import {
  closesOtherBranch,
  isApprovedBy,
  isRestricted,
  needsOf,
  onlyClosesOlder,
  withNeeds,
} from "../conversation/interrupt-options.js";
import { callEvents, resultEvent } from "../events.js";
import { rejectMistakes } from "../options/option-checks.js";
import { withResults } from "../records/steps-of-earlier-resumes.js";
import { LoopSteps } from "../steps/agent-loop-steps.js";
import { scopeOf, stepsSymbol } from "../steps/scope.js";
import { idInChatOf, checkGivenCall, approvalTracker, withCallAsShown } from "./approved-call-handover.js";
import { toChatMessages, withPartsMark } from "./to-tanstack-messages.js";
import { applyLayouts } from "./reply-layout.js";
import { ModelCalls, errorOf } from "./durable-model.js";
import { ToolCalls } from "./durable-tools.js";
import { withWaitingCallsClosed } from "./older-turn-interrupts.js";
/** @import { History, Json, RecordContext, Steps } from "../types.js" */

/**
 * @typedef {Object} CallIds the ids of a tool call that has raised an interrupt
 * @property {string} idInChat the id that the call had in `chat`
 * @property {string} idInTranscript the id that it has in the transcript
 */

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
  const scope = scopeOf(run); // from here on an error fails the run, so that no other host tries it
  if (typeof chat !== "function" || !options.adapter)
    throw new TypeError("invoke: give the function chat of TanStack AI, and its options");
  rejectMistakes("invoke of TanStack AI", given);
  for (const name of ["outputSchema", "subagents"])
    if (options[name]) throw new TypeError(`invoke: ${name} does not work with steps. Call chat inside of a step`);
  const steps = new LoopSteps(scope, "TanStack AI", { toolTimeoutMs, storeInstructions });
  const loop = new ChatLoop(steps, run.takenOver || run.retryOf !== undefined, options, noRepeat);
  await scope.ready();

  // Read the history, and restore the values that the tools of earlier runs have put into the context object.
  const runSteps = /** @type {Steps} */ (/** @type {any} */ (run)[stepsSymbol]);
  // An approval in this run overrules a denial that a failed run has stored, so the history loses that denial.
  const history = withIdsOfBranch(withoutOverruledDenials(await runSteps.approved.historyOf(run), run.runId));
  scope.restoreEarlier(loop.tools.context);
  loop.restrict(needsOf("approvalsNeed", approvalsNeed), history.interrupts, run.runId);

  // Find the calls that this run has approved, and deny those that a later user message has passed over.
  const approved = await approvedCallsOf(runSteps, history, run.runId, options);
  steps.approvedIds = new Set(approved.map(({ interrupt }) => idInChatOf(interrupt)));
  // An interrupt is passed over if the user has sent a new message instead of a decision. `decided` has the calls of
  // those interrupts and of the ones that this run resumes.
  const passedOver = options.messages ? [] : passedOverInterrupts(history);
  const decided = interruptedCalls(
    history.interrupts.filter((entry) => entry.byRunId === run.runId || passedOver.includes(entry)),
  );
  // `chat` names an interrupt after its call. So a new call must not reuse the id of an interrupted or open call.
  const interruptedIds = interruptedCalls(history.interrupts).map(({ idInChat }) => idInChat);
  loop.model.takenIds = new Set([...interruptedIds, ...openCallIds(history.messages)]);
  history.messages = withResults(
    history.messages,
    await loop.deny(passedOver.map(({ interrupt }) => interrupt.toolCallId)),
  );

  // `chat` gets only the decisions whose calls are still open.
  // A run of `record` has no `input`, so read it from the log. It matters only if there are interrupts.
  const input = run.input ?? (history.interrupts.length > 0 && (await runSteps.input()));
  // The program's own options win over the run's input.
  const { resume: decisions, parentRunId } = { ...input, ...options };
  const isOpen = (/** @type {string} */ id) =>
    !isSettled(history, id) && !passedOver.some(({ interruptId }) => interruptId === id);
  // Also drop a denial or a cancel for an interrupt of a replaced turn, because the history lacks its call.
  const resume = decisions?.filter(
    (/** @type {any} */ decision) =>
      isOpen(decision.interruptId) && (options.messages || !closesOtherBranch(history.interrupts, decision)),
  );
  // If this run only closes older interrupts, it has nothing to do. `chat` would raise the newest interrupt again, and
  // so replace the one that an approver sees.
  if (!options.messages && resume?.length === 0 && onlyClosesOlder(history, run.runId, decisions)) return "";
  // The run that has raised the first resumed interrupt is the default parent for `chat`.
  const resumedEntry = history.interrupts.find(({ interruptId }) => interruptId === resume?.[0]?.interruptId);

  // Build the messages. A placeholder text replaces each attachment that the model has rejected.
  const readable = withNotes(
    options.messages ?? withWaitingCallsClosed(history, resume ?? []),
    history.messages,
    await runSteps.rejected(history.messages, options.adapter.model),
  );
  // Both forms lose the system messages that a frontend has sent, unless the program allows them.
  const messages = options.messages
    ? forModel(readable, allowUntrustedInstructions)
    : toChatMessages(withIdsInChat(readable, decided), { allowUntrustedInstructions });
  // Track the approved calls, and record the arguments that an approver has edited.
  const decisionOf = (/** @type {Json} */ { interrupt }) =>
    resume?.find((/** @type {Json} */ { interruptId }) => interruptId === interrupt.id);
  const resumed = approved.filter(decisionOf);
  const { ended, ...approvalMiddleware } = approvalTracker(runSteps.approved, approved, resumed, options.tools);
  for (const call of resumed) {
    const { editedArgs = null } = decisionOf(call).payload ?? {}; // the program can pass its own `resume`
    if (editedArgs !== null)
      loop.tools.edits.set(idInChatOf(call.interrupt), editOf({ ...call, editedArgs }, history.messages));
  }

  // Run `chat`, with each model call and tool call as a step.
  const releaseRun = scope.keepRun();
  steps.endWith(options.abortController?.signal);
  try {
    const text = await steps.run(() =>
      loop.follow(() =>
        chat({
          ...options,
          ...loop.options,
          // Give each approved call the arguments that its approver saw, and restore the order within each reply.
          messages: applyLayouts(approved.reduce(withCallAsShown, messages)),
          middleware: [...loop.options.middleware, approvalMiddleware],
          stream: true,
          abortController: steps.controller,
          runId: run.runId,
          threadId: run.threadId,
          resume,
          parentRunId: parentRunId ?? resumedEntry?.runId,
        }),
      ),
    );
    ended();
    return text;
  } finally {
    steps.close();
    releaseRun();
  }
}

/**
 * Returns the history with the tool call id of each interrupt as the messages of this branch have it. The ids differ if
 * the transcript has renamed a call only because another branch had used its id.
 * @param {History} history
 * @returns {History}
 */
function withIdsOfBranch({ messages, interrupts }) {
  const ids = messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id);
  return {
    messages,
    interrupts: interrupts.map((entry) => {
      const toolCallId = entry.interrupt.toolCallId && findCall(ids, entry.interrupt.toolCallId);
      return toolCallId ? { ...entry, interrupt: { ...entry.interrupt, toolCallId } } : entry;
    }),
  };
}

/**
 * Returns the calls that the run has approved. It throws if one of them cannot run.
 * @param {Steps} steps
 * @param {History} history
 * @param {string} runId
 * @param {Json} options of `chat`. Its messages can have a call that the history has lost
 */
async function approvedCallsOf(steps, history, runId, { messages }) {
  const calls = await steps.approved.find(
    history,
    { runId, resume: await steps.decisions() },
    { isRequest: ({ metadata }) => metadata?.kind === "approval" },
  );
  for (const call of calls) {
    // `isClosed`: the history lacks the call, or has a denial as its result. It can then run only if the program passes
    // its own messages, and the history has no result for it.
    if (call.isClosed && (!messages || isSettled(history, call.interrupt.id))) throw steps.approved.reject(call);
    // The program's messages must not change the call. That no longer matters if this run has executed it already.
    if (messages && !steps.executions.has(idInChatOf(call.interrupt))) checkGivenCall(steps.approved, call, messages);
  }
  return calls;
}

/**
 * Returns the interrupts that the user has passed over by sending a new message: they are cancelled, and their tool
 * calls have no result. `invoke` denies these calls itself. `chat` would not learn of them in a queued run, and
 * otherwise it would put their results after the new message.
 * @param {History} history
 * @returns {History["interrupts"]}
 */
function passedOverInterrupts({ messages, interrupts }) {
  const before = messages.slice(0, messages.findLastIndex(({ role }) => role === "user") + 1);
  const open = new Set(before.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id));
  for (const { toolCallId } of messages) open.delete(toolCallId);
  const passed = [];
  for (const entry of interrupts) {
    if (entry.status !== "cancelled" || !open.has(entry.interrupt.toolCallId)) continue;
    open.delete(entry.interrupt.toolCallId); // each call counts once
    passed.push(entry);
  }
  return passed;
}

/**
 * Reports whether the call of an approval has its result. An earlier run has then acted on an earlier decision.
 * @param {History} history
 * @param {string} id of the interrupt
 */
function isSettled({ messages, interrupts }, id) {
  const { toolCallId, metadata } = interrupts.find(({ interruptId }) => interruptId === id)?.interrupt ?? {};
  // The result of a tool that runs in the browser (`client_tool`) does not settle its interrupt.
  if (toolCallId === undefined || metadata?.kind === "client_tool") return false;
  const call = callIn(messages, toolCallId);
  return call !== undefined && messages.some((message) => message.toolCallId === call.id);
}

/**
 * Returns the two ids of the call of each interrupt. They differ if the model has used an id before.
 * @param {History["interrupts"]} interrupts
 * @returns {CallIds[]}
 */
function interruptedCalls(interrupts) {
  return interrupts
    .filter(({ interrupt }) => interrupt.toolCallId)
    .map(({ interrupt }) => ({ idInChat: idInChatOf(interrupt), idInTranscript: interrupt.toolCallId }));
}

/**
 * Returns the events that give a call the arguments of its approver.
 * @param {import("../steps/approved-call-checks.js").ApprovedCall} call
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

/**
 * Renames the decided tool calls back to the ids by which `chat` finds their decisions. An older call with such an id
 * gets the other id in exchange.
 * @param {History["messages"]} messages
 * @param {CallIds[]} decided
 */
function withIdsInChat(messages, decided) {
  const swaps = new Map();
  for (const { idInChat, idInTranscript } of decided) {
    swaps.set(idInChat, idInTranscript);
    swaps.set(idInTranscript, idInChat);
  }
  return messages.map(({ toolCallId, toolCalls, ...message }) => ({
    ...message,
    ...(toolCallId !== undefined && { toolCallId: swaps.get(toolCallId) ?? toolCallId }),
    ...(toolCalls && {
      toolCalls: toolCalls.map((/** @type {any} */ call) => ({ ...call, id: swaps.get(call.id) ?? call.id })),
    }),
  }));
}

/** Stores what `chat` yields. So the log has what the middleware lets through, and nothing else. */
class ChatLoop {
  #steps;
  /** Whether an earlier host or a failed run has done a part of this loop. */
  #takenOver;
  #text = "";
  /**
   * The permission that an approver needs, if any.
   * @type {"write" | undefined}
   */
  #needs;
  /**
   * The last RUN_FINISHED. Each call of the model has one.
   * @type {any}
   */
  #finished;
  /** @type {any} */
  #error;

  /**
   * @param {LoopSteps} steps
   * @param {boolean} takenOver
   * @param {Json} options
   * @param {string[]} noRepeat
   */
  constructor(steps, takenOver, options, noRepeat) {
    this.#steps = steps;
    this.#takenOver = takenOver;
    this.model = new ModelCalls(steps);
    this.tools = new ToolCalls(steps, options, noRepeat);
    /** The options of `chat` that use steps. */
    this.options = { adapter: this.model.adapter(options.adapter), ...this.tools.options };
  }

  /**
   * Sets who may approve calls. `chat` also takes approvals from messages, and a frontend can write those.
   * @param {"write" | undefined} needs
   * @param {History["interrupts"]} interrupts
   * @param {string} runId
   */
  restrict(needs, interrupts, runId) {
    this.#needs = needs;
    this.tools.isApproved = (id, toolName) => {
      const relevantInterrupts = interrupts.filter((entry) =>
        interruptedCalls([entry]).some(({ idInChat, idInTranscript }) => idInChat === id || idInTranscript === id),
      );
      // Without a restriction, `chat` decides alone. With one, only a decision in this run's `resume` counts, because
      // the cluster has checked who sent that.
      if (!needs && !relevantInterrupts.some(({ interrupt }) => isRestricted(interrupt))) return true;
      return relevantInterrupts.some(
        (entry) => isApprovedBy(entry, runId) && entry.interrupt.metadata?.toolName === toolName,
      );
    };
  }

  /**
   * Stores and returns the results of calls that never run.
   * @param {string[]} ids
   */
  async deny(ids) {
    const results = ids.map((id) => resultEvent(id, { status: "denied" }, { denied: true }));
    for (const result of results)
      await this.#steps.scope.step(`result:${result.toolCallId}`, (attempt) => attempt.emit(result));
    return results;
  }

  /**
   * Reads a chat to its end, and returns the text of the model.
   * @param {() => AsyncIterable<any>} start
   */
  async follow(start) {
    const { signal } = this.#steps;
    signal.throwIfAborted();
    try {
      for await (const chunk of start()) await this.#handleChunk(chunk);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    signal.throwIfAborted();
    return this.#end();
  }

  /**
   * Stores a chunk that `chat` has yielded: with the step of the current model call, as a step of its own if it is a
   * tool result, or else as a plain event.
   * @param {any} chunk
   */
  async #handleChunk(chunk) {
    const { type, toolCallId } = chunk;
    if (type === "RUN_FINISHED") this.#finished = chunk;
    if (type === "RUN_ERROR") this.#error = chunk;
    if (type.startsWith("RUN_") || type === "MESSAGES_SNAPSHOT") return; // the log has the messages
    if (type === "TEXT_MESSAGE_CONTENT") this.#text += chunk.delta;
    if (this.model.busy) {
      // `chat` is reading a reply of the model, so the chunk belongs to the step of that model call.
      if (type === "TOOL_CALL_START") this.tools.idsWithResult.delete(toolCallId); // some models use an id again
      if (type === "TOOL_CALL_RESULT") this.tools.idsWithResult.add(toolCallId);
      this.model.show(type === "TOOL_CALL_RESULT" ? resultOf(chunk) : chunk);
    } else if (type === "TOOL_CALL_RESULT") {
      // Store the result, with an approver's edit of the call, unless the step of the tool has stored it.
      const events = [...(this.tools.edits.get(toolCallId) ?? []), resultOf(chunk)];
      if (!this.tools.idsWithResult.has(toolCallId))
        await this.#steps.step(`result:${toolCallId}`, (attempt) => attempt.emit(...events));
    } else if (!type.startsWith("TOOL_CALL_") && !this.#isReplaying) {
      this.#steps.scope.stream(chunk);
    }
  }

  /** Whether the loop repeats what an earlier host has done. The log has the events of this part. */
  get #isReplaying() {
    return this.#takenOver && !this.model.worked && !this.tools.worked;
  }

  /** Records how the run ends, and returns the text of the model. */
  #end() {
    if (this.#error) throw errorOf(this.#error);
    const { outcome, metadata } = this.#finished ?? {};
    // A note is added to the run's RUN_FINISHED. With an interrupt in it, the run ends as `waiting`.
    for (const interrupt of outcome?.interrupts ?? [])
      this.#steps.scope.note({
        interrupt: interrupt.metadata?.kind === "approval" ? withNeeds(interrupt, this.#needs) : interrupt,
      });
    const { usage: _, ...tanstack } = metadata?.tanstack ?? {}; // drop the usage, which covers only the last model call
    this.#steps.scope.note({
      metadata: { ...metadata, tanstack, finishReason: tanstack.finishReason?.replace("_", "-") },
    });
    return this.#text;
  }
}

/**
 * Converts TanStack's chunk with a tool result into the event that the log stores.
 * @param {any} chunk
 */
function resultOf({ toolCallId, content, metadata }) {
  const { state, toolResultOutcome } = metadata?.tanstack ?? {};
  let outcome;
  if (toolResultOutcome === "denied") outcome = { denied: true };
  else if (state === "output-error") outcome = { failed: true };
  return resultEvent(toolCallId, content, outcome ? { ...metadata, ...outcome } : withPartsMark(content, metadata));
}
