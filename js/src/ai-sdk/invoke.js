// `invoke` runs the agent loop of the AI SDK with steps. A new host runs the loop from its start, and finished model
// calls and tool calls return their stored results. This file prepares the prompt, starts the SDK, and waits for its
// end.
//
// Most of the preparation concerns approvals. A run that needs an approval ends with an interrupt, and the next run
// gets the decision. That run must execute the approved call exactly once, with the input that the approver saw.
//
// Three objects concern steps:
//   - `runSteps` has the state of the whole run. `runSteps.approved` finds and checks the run's approved calls.
//   - `loop.scope` is the code that calls `invoke`: the agent, or the function of a step.
//   - `loop.steps` runs the model calls and tool calls of this one `invoke` as steps.
//
// `scope.changed(name)` versions a change of behaviour. It gives true for the new behaviour, and false in a run that an
// older version of this package has taken past that point.
import { withoutOverruledDenials } from "../conversation/overruled-denials.js";
import { openCallIds } from "../conversation/tool-call-ids.js";
import { forModel } from "../conversation/untrusted-instructions.js";
import { onlyClosesOlder } from "../conversation/interrupts-and-decisions.js";
import { fallback } from "../errors.js";
import { flagOf } from "../options/value-checks.js";
import { rejectMistakes } from "../options/option-checks.js";
import { scopeOf, stepsSymbol } from "../steps/scope.js";
import { withRealApprovals } from "./approval-guards.js";
import {
  endOfReply,
  isApprovedIn,
  promptOf,
  idIn,
  checkGivenCall,
  withCallAsShown,
  expectCalls,
} from "./approved-calls-in-prompt.js";
import { withSteps, attachmentReplacer } from "./durable-options.js";
import { EditedCalls } from "./edited-calls.js";
import { checkAgent, rejectUnrecordedOptions } from "./invoke-argument-checks.js";
import { AgentLoop } from "./agent-loop.js";
import { Steering } from "./steering.js";
import { implicitlyDeniedCalls } from "./to-ui-messages.js";
/** @import { History, Steps } from "../types.js" */

/**
 * The steps of the runs that are in an `invoke`. A run can have only one at a time.
 * @type {WeakSet<object>}
 */
const invoking = new WeakSet();

/**
 * Runs `streamText` or a ToolLoopAgent. ai-sdk.d.ts describes it.
 * @param {any} run
 * @param {any} agent
 * @param {any} [given]
 */
export async function invoke(run, agent, given = {}) {
  const {
    noRepeat = [],
    allowUntrustedInstructions,
    allowUntrustedEdits,
    steer,
    approvalsNeed,
    toolTimeoutMs,
    storeInstructions,
    ...options
  } = given;
  const loop = new AgentLoop(scopeOf(run), { approvalsNeed, toolTimeoutMs, storeInstructions });
  const steering = new Steering(run, loop, { steer, allowUntrustedInstructions });
  checkAgent(agent);
  rejectMistakes("invoke of the AI SDK", given);
  rejectUnrecordedOptions(options);
  // If the run has stopped, `ready` rejects with the reason, or never settles.
  if (loop.scope.isStopped) await loop.scope.ready();

  const runSteps = run[stepsSymbol];
  lockRun(runSteps);
  // The SDK works between its steps. Until `releaseRun` is called, the host does not release the run as idle.
  const releaseRun = loop.scope.keepRun();
  try {
    await loop.scope.ready();
    const history = cachedHistoryReader(run);
    // `forModel` removes the system messages that a frontend has sent.
    for (const name of messageOptionsIn(options)) options[name] = forModel(options[name], allowUntrustedInstructions);
    // `approved` lists all calls that this run has approved. `due` is the part of them that it has not executed yet.
    const approved = await approvedCallsOf(run, history);
    const due = dueCalls(runSteps, loop, approved, options);

    // Without messages from the program, the prompt is the history of the run.
    if (options.messages === undefined && options.prompt === undefined) {
      const { conversation, denied, openIds } = conversationOf(run, await history(), steering);
      options.messages = await promptOf(runSteps.approved, approved, conversation, {
        tools: options.tools ?? agent.tools,
        allowUntrustedInstructions,
      });
      // The user can decide on an older interrupt while the newest tool call still waits for its approval. A new reply
      // would close that call, so `isIdle` keeps the loop from calling the model.
      loop.isIdle =
        onlyClosesOlder(conversation, run.runId, await runSteps.decisions()) &&
        (await loop.scope.changed("runlog.idle"));
      for (const toolCallId of denied) loop.deny(toolCallId);
      // An open call is one without a result. A new call with the same id would replace it in the transcript.
      loop.takenIds = new Set(openIds());
    }

    // Give the SDK each approved call as its approver saw it, and deny forged approvals.
    for (const name of messageOptionsIn(options)) {
      const messages = approved.reduce(withCallAsShown, [...options[name]]);
      const end = endOfReply(messages);
      loop.steps.approvedIds = new Set(approved.map((call) => idIn(messages, call)));
      // The SDK sees an approval only in the last message. So later messages are withheld until the next model call.
      const hidesApproval = end < messages.length && approved.some((call) => isApprovedIn(messages, call));
      if (hidesApproval && (await loop.scope.changed("runlog.approved"))) steering.withheld = messages.splice(end);
      options[name] = await withRealApprovals(messages, run.runId, history, Boolean(approvalsNeed), approved);
    }

    // Start the SDK, with the approvers' edits applied, and with each model call and tool call as a step.
    followTimeouts(loop, options.abortSignal, options.timeout ?? agent.settings?.timeout);
    const edits = new EditedCalls(runSteps.approved, history, flagOf("allowUntrustedEdits", allowUntrustedEdits));
    loop.edits = edits.events;
    const result = await start(agent, { ...options, abortSignal: loop.steps.signal }, async (settings) => {
      expectCalls(runSteps.approved, due, settings);
      const edited = await edits.apply(settings, approved, due);
      return withSteps(loop, steering, edited, noRepeat, attachmentReplacer(runSteps, history, steering));
    });

    // Read its stream to the end. `steps.run` stores an error, so that a new host fails at the same point.
    await loop.steps.run(() => loop.follow(result.fullStream));
    storeOutputInsteadOf(result, loop, agent, options);
    return result;
  } finally {
    invoking.delete(runSteps);
    loop.steps.close();
    releaseRun();
  }
}

/** @param {Steps} runSteps */
function lockRun(runSteps) {
  if (invoking.has(runSteps))
    throw new TypeError("invoke: another invoke of this run has not ended. Inside a tool, call the AI SDK directly");
  invoking.add(runSteps);
}

/**
 * Returns the names of the options that have messages. The SDK takes them in either of two.
 * @param {any} options
 */
const messageOptionsIn = (options) => ["messages", "prompt"].filter((name) => Array.isArray(options[name]));

/**
 * Returns a function that reads the history of a run at its first call.
 * @param {any} run
 */
function cachedHistoryReader(run) {
  /** @type {ReturnType<typeof run.history> | undefined} */
  let history;
  return () => {
    history ??= run[stepsSymbol].approved.historyOf(run);
    return history;
  };
}

/**
 * Returns the approved calls that the run has not executed yet. It fails the run if the program's own messages change
 * one of them.
 * @param {Steps} runSteps
 * @param {AgentLoop} loop
 * @param {import("../steps/approved-call-checks.js").ApprovedCall[]} approved
 * @param {any} options
 */
function dueCalls(runSteps, loop, approved, options) {
  const ownMessages = [options.messages, options.prompt].find(Array.isArray) ?? [];
  const due = approved.filter((call) => !loop.scope.executions.has(idIn(ownMessages, call)));
  for (const call of due) checkGivenCall(runSteps.approved, call, ownMessages);
  return due;
}

/**
 * Returns the conversation for the prompt. Its open calls, which have no result, fall into three groups:
 *   - `denied` has the ids of those that count as denied, because the conversation has gone on without a decision.
 *   - Those that this run decides on get their result from that decision.
 *   - `openIds()` returns the ids of the rest. They stay open, so new calls must not reuse them.
 * @param {{ runId: string }} run
 * @param {History} history
 * @param {Steering} steering has the messages that an earlier `invoke` of this run has taken from the inbox
 */
function conversationOf({ runId }, history, { taken }) {
  // A failed run can have stored a denial for a call that this run approves.
  const { messages, interrupts } = withoutOverruledDenials(history, runId);
  const conversation = { messages: [...messages, ...taken], interrupts };
  const denied = implicitlyDeniedCalls(conversation);
  const decided = interrupts.filter(({ byRunId }) => byRunId === runId).map(({ interrupt }) => interrupt.toolCallId);
  return { conversation, denied, openIds: () => openCallIds(messages, [...denied, ...decided]) };
}

/**
 * If the agent returns the SDK's result object, this makes the run store its output or text instead.
 * @param {any} result
 * @param {AgentLoop} loop
 * @param {any} agent
 * @param {any} options
 */
function storeOutputInsteadOf(result, loop, agent, options) {
  loop.scope.answerWith(result, () => {
    const hasStructuredOutput = (options.output ?? agent.settings?.output) && !loop.isIdle;
    return hasStructuredOutput ? result.output : result.text;
  });
}

/**
 * Returns the calls that the run has approved.
 * @param {any} run
 * @param {() => Promise<History>} readHistory
 */
async function approvedCallsOf(run, readHistory) {
  const { runId } = run;
  const steps = /** @type {Steps} */ (run[stepsSymbol]);
  const resume = await steps.decisions();
  // The host's credential can be limited to this one run. It may then not read the history.
  const history = resume.length > 0 && (await readHistory().catch(fallback(undefined, "forbidden")));
  if (!history) return [];
  return steps.approved.find(
    withoutOverruledDenials(history, runId),
    { runId, resume },
    { isYes: (payload) => payload?.approved === true },
  );
}

/**
 * Makes the loop end when the caller's signal aborts, or when the total timeout is over. This uses a second timer,
 * because Node.js 20 can garbage-collect that of the SDK.
 * @param {AgentLoop} loop
 * @param {AbortSignal | undefined} signal
 * @param {number | { totalMs?: number, toolMs?: number, tools?: object } | undefined} timeout
 */
function followTimeouts(loop, signal, timeout) {
  const { totalMs, toolMs, tools } = typeof timeout === "number" ? { totalMs: timeout } : (timeout ?? {});
  // If the SDK has a timeout for single tools, the abort of one tool must not end the whole loop.
  loop.limitsTools = (toolMs ?? tools) !== undefined;
  loop.steps.endWith(signal);
  if (typeof totalMs === "number") loop.steps.endWith(AbortSignal.timeout(totalMs));
}

/**
 * Starts `streamText` or the agent. It passes an empty `onError`, so that the SDK does not print what `invoke` throws.
 * @param {any} agent
 * @param {any} options
 * @param {(settings: any) => Promise<any>} change turns the options into the final ones for `streamText`. For an SDK
 *   agent, it runs after the agent's own hook `prepareCall`
 */
async function start(agent, options, change) {
  const onError = () => {};
  if (typeof agent === "function") return agent({ onError, ...(await change(options)) });
  const prepareCall = async (/** @type {any} */ call) => change((await agent.settings.prepareCall?.(call)) ?? call);
  // Other runs use the same agent at the same time. So override the settings on a derived object, and not on the agent.
  return Object.create(agent, { settings: { value: { onError, ...agent.settings, prepareCall } } }).stream(options);
}
