// `invoke` runs the agent loop of the AI SDK with steps. A new host runs the loop from its start, and finished model
// calls and tool calls return their stored results. This file builds the prompt from the history, and wraps the SDK's
// options.
//
// Most of the preparation concerns approvals. A run that needs an approval ends with an interrupt, and the next run
// gets the decision. That run must execute the approved call exactly once, with the input that the approver saw.
//
// `scope.changed(name)` is the versioning call of steps. It keeps a run that an older version of this package has begun
// on its old path.
//
// `loop` (invoke-state.js) is the state of this `invoke`, and `loop.scope` is the code that has called it: the agent,
// or the function of a step. `runSteps.approved` tracks the approved calls, and fails the run if one is skipped or
// changed.
import { withoutOverruledDenials } from "../cluster/history.js";
import { attachmentsOf, withNotes } from "../conversation/rejected-attachments.js";
import { openCallIds } from "../conversation/call-ids.js";
import { forModel } from "../conversation/untrusted-instructions.js";
import { onlyClosesOlder } from "../conversation/interrupt-options.js";
import { fallback } from "../errors.js";
import { flagOf } from "../options/value-checks.js";
import { rejectMistakes } from "../options/option-names.js";
import { scopeOf, stepsSymbol } from "../steps/scope.js";
import { checkApprovals, withRealApprovals } from "./approval-guards.js";
import {
  checkGivenCall,
  endOfReply,
  expectCalls,
  idIn,
  isApprovedIn,
  promptOf,
  withCallAsShown,
} from "./approved-call-handover.js";
import { EditedCalls } from "./edited-calls.js";
import { AgentLoop } from "./invoke-state.js";
import { durableModel, silentModel } from "./durable-model.js";
import { Steering } from "./steering.js";
import { durableRepair, durableTool } from "./durable-tools.js";
import { implicitlyDeniedCalls } from "./to-ui-messages.js";
/** @import { History, Steps } from "../types.js" */

/**
 * The steps of the runs that are in an `invoke`. A run can have only one at a time.
 * @type {WeakSet<object>}
 */
const invoking = new WeakSet();

/**
 * Runs `streamText` or a ToolLoopAgent. ai-sdk.d.ts describes it.
 *
 * After checking the options, it takes these steps:
 *   1. Find the calls that this run has `approved`. Those that it has not executed yet are `due`.
 *   2. Unless the program has passed messages, build the prompt from the history. Of the calls without a result there,
 *      `denied` has those that count as denied because the conversation has gone on, and `decided` those that this run
 *      approves or denies. Both get a result. The others stay open.
 *   3. In the prompt, restore each approved call to what its approver saw, and deny forged approvals.
 *   4. Start the SDK with the approvers' edits, and with a wrapped model and wrapped tools. Read its stream to the end.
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

  // Allow one `invoke` at a time. `runSteps` is the internal object behind all steps of the run.
  const runSteps = run[stepsSymbol];
  if (invoking.has(runSteps))
    throw new TypeError("invoke: another invoke of this run has not ended. Inside a tool, call the AI SDK directly");
  invoking.add(runSteps);
  // The SDK works between its steps. Until `releaseRun` is called, the host does not release the run as idle.
  const releaseRun = loop.scope.keepRun();
  try {
    await loop.scope.ready();

    // The SDK takes messages in either of two options. `forModel` removes the system messages that a frontend has sent.
    for (const name of ["messages", "prompt"])
      if (Array.isArray(options[name])) options[name] = forModel(options[name], allowUntrustedInstructions);
    /** @type {ReturnType<typeof run.history> | undefined} */
    let cachedHistory;
    const history = () => {
      cachedHistory ??= runSteps.approved.historyOf(run);
      return cachedHistory;
    };

    // Find the approved calls that this run has not executed yet. The program's own messages must not change them.
    const approved = await approvedCallsOf(run, history);
    const ownMessages = [options.messages, options.prompt].find(Array.isArray) ?? [];
    // `executions` knows which approved calls this run has executed.
    const due = approved.filter((call) => !loop.scope.executions.has(idIn(ownMessages, call)));
    for (const call of due) checkGivenCall(runSteps.approved, call, ownMessages);

    // Without messages from the program, the prompt is the history of the run.
    if (options.messages === undefined && options.prompt === undefined) {
      // A failed run can have stored a denial for a call that this run approves. That denial is left out.
      const { messages, interrupts } = withoutOverruledDenials(await history(), run.runId);
      // An earlier `invoke` of this run can have taken messages from the inbox.
      const conversation = { messages: [...messages, ...steering.taken], interrupts };
      // Two kinds of open calls get a result before the model is called: those that count as denied because the
      // conversation has gone on, and those that this run decides on.
      const denied = implicitlyDeniedCalls(conversation);
      const decided = interrupts
        .filter(({ byRunId }) => byRunId === run.runId)
        .map(({ interrupt }) => interrupt.toolCallId);
      options.messages = await promptOf(runSteps.approved, approved, conversation, {
        tools: options.tools ?? agent.tools,
        allowUntrustedInstructions,
      });
      // If this run only closes older interrupts while the newest call still waits, the model must not be called.
      loop.isIdle =
        onlyClosesOlder(conversation, run.runId, await runSteps.decisions()) &&
        (await loop.scope.changed("runlog.idle"));
      for (const toolCallId of denied) loop.deny(toolCallId);
      // All other open calls stay open, so new calls must not reuse their ids.
      loop.takenIds = new Set(openCallIds(messages, [...denied, ...decided]));
    }

    // Give the SDK each approved call as its approver saw it, and deny forged approvals.
    for (const name of ["messages", "prompt"].filter((name) => Array.isArray(options[name]))) {
      const messages = approved.reduce(withCallAsShown, [...options[name]]);
      const end = endOfReply(messages);
      loop.steps.approvedIds = new Set(approved.map((call) => idIn(messages, call)));
      // The SDK sees an approval only in the last message. So later messages are withheld until the next model call.
      const hidesApproval = end < messages.length && approved.some((call) => isApprovedIn(messages, call));
      // `steering` puts its `withheld` messages into the prompt of that call.
      if (hidesApproval && (await loop.scope.changed("runlog.approved"))) steering.withheld = messages.splice(end);
      options[name] = await withRealApprovals(messages, run.runId, history, Boolean(approvalsNeed), approved);
    }

    // Run the loop, with the approvers' edits applied, and with each model call and tool call as a step.
    followTimeouts(loop, options.abortSignal, options.timeout ?? agent.settings?.timeout);
    const allowsUntrusted = flagOf("allowUntrustedEdits", allowUntrustedEdits);
    const edits = new EditedCalls(runSteps.approved, history, allowsUntrusted);
    loop.edits = edits.events;
    const result = await start(agent, { ...options, abortSignal: loop.steps.signal }, async (settings) => {
      expectCalls(runSteps.approved, due, settings);
      const edited = await edits.apply(settings, approved, due);
      return withSteps(loop, steering, edited, noRepeat, attachmentReplacer(runSteps, history, steering));
    });
    // `follow` reads the SDK's stream to its end. If it throws, `run` stores that, so a new host fails at the same
    // point.
    await loop.steps.run(() => loop.follow(result.fullStream));
    // If the agent returns the SDK's result object, the run stores its output or text instead.
    loop.scope.answerWith(result, () => {
      const hasStructuredOutput = (options.output ?? agent.settings?.output) && !loop.isIdle;
      return hasStructuredOutput ? result.output : result.text;
    });
    return result;
  } finally {
    invoking.delete(runSteps);
    loop.steps.close();
    releaseRun();
  }
}

/**
 * Throws unless the agent is `streamText` or a ToolLoopAgent of a supported version.
 * @param {any} agent
 */
function checkAgent(agent) {
  if (typeof agent !== "function") {
    if (!agent?.settings || !agent.stream) throw new TypeError("invoke: give streamText or a ToolLoopAgent");
    if (!agent.version)
      throw new TypeError("invoke: this agent is from an old version of the package ai. Install version 7");
  }
  if (agent.name === "generateText") throw new TypeError("invoke: give streamText instead of generateText");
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
  // A ticket for only one run may not read the history.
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
  loop.limitsTools = (toolMs ?? tools) !== undefined;
  loop.steps.endWith(signal);
  if (typeof totalMs === "number") loop.steps.endWith(AbortSignal.timeout(totalMs));
}

/**
 * Returns a function that replaces the attachments which a model has rejected with a short note. Each step can have
 * another model.
 * @param {Steps} steps
 * @param {() => Promise<{ messages: any[] }>} history
 * @param {Steering} steering
 * @returns {(prompt: any[], model: any) => Promise<any[]>}
 */
function attachmentReplacer(steps, history, { taken }) {
  const rejected = new Map();
  const originals = new WeakMap(); // undoes the notes of the previous model call, which the SDK keeps
  return async (given, { modelId }) => {
    const prompt = given.map((message) => originals.get(message) ?? message);
    if (prompt.flatMap(attachmentsOf).length === 0) return prompt;
    const { messages } = await history();
    if (!rejected.has(modelId)) rejected.set(modelId, await steps.rejected(messages, modelId));
    const noted = withNotes(prompt, [...messages, ...taken], rejected.get(modelId));
    noted.forEach((message, at) => originals.set(message, prompt[at]));
    return noted;
  };
}

/**
 * Starts `streamText` or the agent. It passes an empty `onError`, so that the SDK does not print what `invoke` throws.
 * @param {any} agent
 * @param {any} options
 * @param {(settings: any) => Promise<any>} change returns the final options for `streamText`
 */
async function start(agent, options, change) {
  const onError = () => {};
  if (typeof agent === "function") return agent({ onError, ...(await change(options)) });
  const prepareCall = async (/** @type {any} */ call) => change((await agent.settings.prepareCall?.(call)) ?? call);
  // Other runs use the same agent at the same time. So override the settings on a derived object, and not on the agent.
  return Object.create(agent, { settings: { value: { onError, ...agent.settings, prepareCall } } }).stream(options);
}

/**
 * Throws for the options of the SDK whose effects the log cannot record.
 * @param {any} options
 */
function rejectUnrecordedOptions(options) {
  for (const [name, advice] of [
    ["experimental_transform", ""],
    ["experimental_steering", ". Use steer: true"],
  ]) {
    if (options[name])
      throw new TypeError(`invoke: ${name} is not supported, because the log would not show what it does${advice}`);
  }
  for (const caller of Object.values(options.experimental_toolCallers ?? {}).flat()) {
    const tool = options.tools?.[caller];
    if (tool && tool.type !== "provider")
      throw new TypeError(
        `invoke: the tool ${caller} cannot call other tools, because a new host would repeat these calls`,
      );
  }
}

/**
 * Returns options of `streamText` with which each model call, tool call and repair is a step.
 * @param {AgentLoop} loop
 * @param {Steering} steering
 * @param {any} options
 * @param {string[]} noRepeat
 * @param {ReturnType<typeof attachmentReplacer>} replaceRejected
 */
function withSteps(loop, steering, options, noRepeat, replaceRejected) {
  rejectUnrecordedOptions(options);
  const { tools, prepareStep, experimental_repairToolCall: oldRepair, repairToolCall = oldRepair, ...rest } = options;
  if (!Array.isArray(noRepeat)) throw new TypeError("invoke: noRepeat must be an array with names of tools");
  for (const name of noRepeat) {
    if (!tools?.[name]) throw new TypeError(`invoke: noRepeat has the name ${name}, but there is no such tool`);
  }
  loop.tools = tools;
  loop.limitsTools ||= (options.timeout?.toolMs ?? options.timeout?.tools) !== undefined; // `prepareCall` can set them
  trackContexts(loop, options);
  // If an earlier run resumed the same interrupt, apply what its finished tools have changed in the context objects.
  loop.scope.restoreEarlier(loop.context);
  const repair = repairToolCall && durableRepair(loop, repairToolCall);
  const wrapTool = (/** @type {[string, any]} */ [name, tool]) => [
    name,
    durableTool(loop, name, tool, !noRepeat.includes(name)),
  ];
  return {
    ...rest,
    tools: tools && Object.fromEntries(Object.entries(tools).map(wrapTool)),
    repairToolCall: repair,
    experimental_repairToolCall: repair,
    async prepareStep(/** @type {any} */ step) {
      checkApprovals(options, step);
      if (loop.isIdle) return { model: silentModel(step.model) };
      const messages = await steering.messagesFor(step);
      const prepared = await prepareStep?.({ ...step, messages: await replaceRejected(messages, step.model) });
      trackContexts(loop, step, prepared);
      const model = prepared?.model ?? step.model; // here the SDK has turned the name of a model into the model
      if (typeof model === "string")
        throw new TypeError("invoke: prepareStep must return a model, not its name. Use gateway(name)");
      return {
        ...prepared,
        messages: await replaceRejected(prepared?.messages ?? messages, model),
        model: durableModel(loop, model),
      };
    },
  };
}

/**
 * Tracks the changes of the context objects that tools get from now on.
 * @param {AgentLoop} loop
 * @param {...any} sources options of the SDK. Later ones win
 */
function trackContexts({ context }, ...sources) {
  for (const source of sources) {
    for (const [tool, object] of Object.entries(source?.toolsContext ?? {}))
      context.objects[`toolsContext.${tool}`] = object;
    for (const name of ["runtimeContext", "experimental_context"])
      if (source?.[name] !== undefined) context.objects[name] = source[name];
  }
}
