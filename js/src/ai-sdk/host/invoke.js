// `invoke` runs the agent loop of the AI SDK with steps. A new host runs the loop from its start, and finished model
// calls and tool calls return their stored results. This file prepares the prompt, starts the SDK, and waits for its
// end.
//
// Most of the preparation concerns approvals. For example, run 1 has ended with a request to approve
// `pay({ euros: 5 })`, and this run has got the approval. The SDK must find that call in its messages, and execute it
// before the model runs. `execution.approved` tracks these calls, and fails the run if one is changed or skipped.
//
// `scope.changed(name)` guards a change of behaviour. It gives false in an old run, whose records pass that point
// without the marker step, so that the run keeps its prompts.
import { callIn } from "../../cluster/interrupt-call-lookup.js";
import { rejectChangedMessages } from "../../conversation/changed-messages-check.js";
import { filterUntrustedInstructions } from "../../conversation/untrusted-instructions.js";
import { onlyClosesOlder } from "../../conversation/interrupts-and-decisions.js";
import { flagOf } from "../../options/value-checks.js";
import { rejectMistakes } from "../../options/option-checks.js";
import { scopeOf, executionSymbol } from "../../steps/scope.js";
import { withRealApprovals } from "./approval-guards.js";
import { approvedCallsOf, dueCalls, expectCalls } from "./approved-call-enforcement.js";
import { endOfReply, isApprovedIn, callIdIn, withCallAsShown } from "./approved-calls-in-prompt.js";
import { withSteps, attachmentReplacer } from "./durable-options.js";
import { EditedCalls } from "./edited-calls.js";
import { conversationOf, promptOf } from "./history-to-prompt.js";
import { checkAgent, rejectUnrecordedOptions } from "./invoke-argument-checks.js";
import { AgentLoop } from "./agent-loop.js";
import { Steering } from "./steering.js";
import { withToolErrors } from "./tool-errors-in-prompt.js";
/** @import { Execution } from "../../types.js" */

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
  const loop = new AgentLoop(scopeOf(run), { approvalsNeed, toolTimeoutMs, storeInstructions }, run[executionSymbol]);
  const steering = new Steering(run, loop, { steer, allowUntrustedInstructions });
  checkAgent(agent);
  rejectMistakes("invoke of the AI SDK", given);
  rejectUnrecordedOptions(options);
  const usesHistory = options.messages === undefined && options.prompt === undefined;
  if (usesHistory) rejectChangedMessages(run, "invoke", "Pass messages: await toModelMessages(run.messages)");
  // An SDK agent has hooks in its settings and in the options of its call.
  for (const source of [options, agent.settings]) loop.held.hooks.find(source);
  // If the run has stopped, `ready` rejects with the reason, or never settles.
  if (loop.scope.isStopped) await loop.scope.ready();

  const execution = run[executionSymbol];
  lockRun(execution);
  // The SDK works between its steps. Until `releaseRun` is called, the host does not release the run as idle.
  const releaseRun = loop.scope.keepRun();
  try {
    await loop.scope.ready();
    const readHistory = cachedHistoryReader(run);
    for (const name of messageOptionsIn(options))
      options[name] = filterUntrustedInstructions(options[name], allowUntrustedInstructions);
    const approvedCalls = await approvedCallsOf(run, readHistory, options.tools ?? agent.tools);
    // This also fails the run if messages from the program change an approved call.
    const unexecutedCalls = dueCalls(execution, loop, approvedCalls, options);

    // Without messages from the program, the prompt is the history of the run.
    if (usesHistory) {
      const { conversation, deniedIds, openIds } = conversationOf(run, await readHistory(), steering);
      options.messages = await promptOf(execution.approved, approvedCalls, conversation, {
        tools: options.tools ?? agent.tools,
        allowUntrustedInstructions,
      });
      // The user can decide on an older interrupt while the newest tool call still waits for its approval. A new reply
      // would close that call, so `isIdle` keeps the loop from calling the model.
      const newestCallStillWaits = onlyClosesOlder(conversation, run.runId, await execution.decisions());
      loop.isIdle = newestCallStillWaits && (await loop.scope.changed("runlog.idle"));
      // Store a denial as the result of each denied call.
      for (const toolCallId of deniedIds) loop.deny(toolCallId);
      // A new call must not reuse the id of a call without a result, or it would replace that call in the transcript.
      loop.takenIds = new Set(openIds());
    }

    // Give the SDK each approved call as its approver saw it, and deny forged approvals.
    for (const name of messageOptionsIn(options)) {
      const messages = approvedCalls.reduce(withCallAsShown, [...(await withToolErrors(execution, options[name]))]);
      const end = endOfReply(messages);
      loop.steps.approvedIds = new Set(approvedCalls.map((call) => callIdIn(messages, call)));
      for (const call of approvedCalls)
        loop.approvedMetadata.set(callIdIn(messages, call), callIn((await readHistory()).messages, call.id)?.metadata);
      // The SDK sees an approval only in the last message. So later messages are withheld until the next model call.
      const hidesApproval = end < messages.length && approvedCalls.some((call) => isApprovedIn(messages, call));
      if (hidesApproval && (await loop.scope.changed("runlog.approved"))) steering.withheld = messages.splice(end);
      options[name] = await withRealApprovals(messages, run.runId, readHistory, Boolean(approvalsNeed), approvedCalls);
    }

    // Start the SDK, with the approvers' edits applied, and with each model call and tool call as a step.
    loop.steps.endWith(options.abortSignal);
    const timeout = options.timeout ?? agent.settings?.timeout;
    loop.hasSdkToolTimeout = (timeout?.toolMs ?? timeout?.tools) !== undefined;
    const edits = new EditedCalls(execution.approved, readHistory, flagOf("allowUntrustedEdits", allowUntrustedEdits));
    // For each edited call, the events that write its new input to the log.
    loop.edits = edits.events;
    const result = await start(agent, { ...options, abortSignal: loop.steps.signal }, loop.held, async (settings) => {
      // From here on, the run fails if it ends without a result for a call that the SDK must execute.
      expectCalls(execution.approved, unexecutedCalls, settings);
      const edited = await edits.apply(settings, approvedCalls, unexecutedCalls);
      return withSteps(loop, steering, edited, noRepeat, attachmentReplacer(execution, readHistory, steering));
    });

    // Read its stream to the end. `loop.steps.run` stores an error, so that a new host fails at the same point.
    await loop.steps.run(() => loop.follow(result.fullStream));
    storeOutputIfReturned(result, loop, agent, options);
    return result;
  } finally {
    invoking.delete(execution);
    loop.steps.close();
    releaseRun();
  }
}

/** @param {Execution} execution */
function lockRun(execution) {
  if (invoking.has(execution))
    throw new TypeError("invoke: another invoke of this run has not ended. Inside a tool, call the AI SDK directly");
  invoking.add(execution);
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
    history ??= run[executionSymbol].approved.historyOf(run);
    return history;
  };
}

/**
 * Starts `streamText` or the agent. It passes an empty `onError`, so that the SDK does not print what `invoke` throws.
 * @param {any} agent
 * @param {any} options
 * @param {import("./held-calls.js").HeldCalls} held
 * @param {(settings: any) => Promise<any>} change turns the options into the final ones for `streamText`. For an SDK
 *   agent, it runs after the agent's own hook `prepareCall`
 */
async function start(agent, options, { hooks }, change) {
  const onError = () => {};
  if (typeof agent === "function") return agent({ onError, ...(await change(hooks.watched(options))) });
  const prepareCall = async (/** @type {any} */ call) => change((await agent.settings.prepareCall?.(call)) ?? call);
  // Other runs use the same agent at the same time. So override the settings on a derived object, and not on the agent.
  const settings = { onError, ...hooks.watched(agent.settings), prepareCall };
  return Object.create(agent, { settings: { value: settings } }).stream(hooks.watched(options));
}

/**
 * If the agent returns the SDK's result object, this makes the run store its output or text instead.
 * @param {any} result
 * @param {AgentLoop} loop
 * @param {any} agent
 * @param {any} options
 */
function storeOutputIfReturned(result, loop, agent, options) {
  loop.scope.answerWith(result, () => {
    const hasStructuredOutput = (options.output ?? agent.settings?.output) && !loop.isIdle;
    return hasStructuredOutput ? result.output : result.text;
  });
}
