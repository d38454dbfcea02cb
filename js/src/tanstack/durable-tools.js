// Wraps the tools of TanStack's `chat`, so that each tool call is a step, and a new host does not repeat it. There are
// two kinds of step:
//
//   - `tool:ID` runs the tool, and stores its TOOL_CALL_RESULT. This is the usual kind
//   - `execute:ID` only keeps the output for the next host. It is used if `chat` may still change the result, for
//     example through middleware. invoke.js then stores the result that `chat` yields, in a step `result:ID`
import { ChangeTracker } from "../context/change-tracker.js";
import { interruptedResult } from "../events.js";
import { StepFailed, StepInterrupted } from "../steps/errors.js";
import { escaped } from "../steps/scope.js";
import { withPartsMark } from "./to-tanstack-messages.js";
import { withResultsInTheirTurns } from "./older-turn-interrupts.js";
/** @import { Attempt, Json } from "../types.js" */

/** TanStack's own tool for finding lazy tools. It changes the state of the loop, so each host must run it. */
const discoveryToolName = "__lazy__tool__discovery__";

/** Wraps the tools of one `chat`, and tracks which tool calls have their result in the log. */
export class ToolCalls {
  #steps;
  /** The names of the tools that must not run again after a crash. */
  #noRepeat;
  /** The names in `noRepeat` that match no tool so far. At the first model call, such a name is an error. */
  #unmatchedNoRepeat;
  /** Whether middleware can change or hide the result of a tool. */
  #middlewareCanChangeResults;
  /**
   * The `execute` functions that this class has made, so that it wraps no tool twice.
   * @type {WeakSet<object>}
   */
  #wrapped = new WeakSet();
  /**
   * The calls whose result is in the log.
   * @type {Set<string>}
   */
  idsWithResult = new Set();
  /**
   * The events that give a call the arguments which the user has approved. They are stored with its result.
   * @type {Map<string, object[]>}
   */
  edits = new Map();
  /**
   * Whether a call that needs an approval may run.
   * @type {(toolCallId: string, toolName: string) => boolean}
   */
  isApproved = () => true;
  /** Whether this host has run a tool. */
  worked = false;
  /** Tracks the context object, in which tools can keep values for later tools. */
  context = new ChangeTracker();

  /**
   * @param {import("../steps/agent-loop-steps.js").LoopSteps} steps
   * @param {Json} options of `chat`
   * @param {string[]} noRepeat
   */
  constructor(steps, { tools = [], middleware = [], context, repairToolInput }, noRepeat) {
    if (!Array.isArray(noRepeat)) throw new TypeError("invoke: noRepeat must be an array with names of tools");
    this.context.objects = { context };
    this.#unmatchedNoRepeat = new Set(noRepeat);
    this.#steps = steps;
    this.#noRepeat = noRepeat;
    this.#middlewareCanChangeResults = middleware.some(
      (/** @type {any} */ { onAfterToolCall, onChunk }) => onAfterToolCall || onChunk,
    );
    const wrap = (/** @type {any[]} */ all) => all.map((tool) => this.#wrap(tool));
    // `chat` calls this at its start and before each model call. It wraps the tools that have been added meanwhile.
    // Before a model call, it also moves each tool result to the turn of its call.
    const onConfig = (/** @type {any} */ { phase }, /** @type {any} */ config) => {
      const wrapped = wrap(config.tools);
      const [unknown] = this.#unmatchedNoRepeat;
      if (phase === "beforeModel" && unknown !== undefined)
        throw new TypeError(`invoke: noRepeat names ${unknown}, which is no tool`);
      if (phase !== "beforeModel") return { tools: wrapped };
      return { tools: wrapped, providerMessages: withResultsInTheirTurns(config.providerMessages ?? config.messages) };
    };
    // `repairToolInput` is the program's function that corrects invalid arguments. As a step, it runs only once.
    const durableRepair = async (/** @type {any} */ failed) => {
      const repair = async () => ({ input: await repairToolInput(failed) });
      const { input } = await steps.step(`repair:${failed.toolCall.id}`, repair, { endsWith: steps.signal });
      return input;
    };
    /**
     * The options of `chat` that use steps. The middleware finds the tools that MCP servers and other middleware add.
     */
    this.options = {
      tools: wrap(tools),
      middleware: [...middleware, { name: "runlog", onConfig }],
      ...(typeof repairToolInput === "function" && { repairToolInput: durableRepair }),
    };
  }

  /**
   * Returns a copy of a tool whose `execute` is a step.
   * @param {any} tool
   */
  #wrap(tool) {
    this.#unmatchedNoRepeat.delete(tool.name);
    if (!tool.execute || tool.name === discoveryToolName || this.#wrapped.has(tool.execute)) return tool;
    const execute = (/** @type {unknown} */ input, /** @type {any} */ context) => this.#execute(tool, input, context);
    this.#wrapped.add(execute);
    // `~standard` is the Standard Schema interface, which libraries such as Zod implement.
    const standard = tool.outputSchema?.["~standard"];
    // The step checks the output. A second check would apply the transforms of the schema twice.
    return {
      ...tool,
      execute,
      ...(standard && {
        outputSchema: { "~standard": { ...standard, validate: (/** @type {unknown} */ value) => ({ value }) } },
      }),
    };
  }

  /**
   * Runs one tool call as a step, and returns the output for `chat`.
   * @param {any} tool
   * @param {unknown} input
   * @param {any} context
   */
  async #execute(tool, input, context) {
    // Middleware has wrapped a tool that was wrapped already. The outer call is the step.
    if (context.step) return validateOutput(tool, await tool.execute(input, context));
    const { toolCallId } = context;
    if (tool.needsApproval && !this.isApproved(toolCallId, tool.name))
      throw new Error("Nobody who may approve this call has done so.");
    const { toolTimeoutMs: timeoutMs, signal } = this.#steps;
    const settings = {
      repeat: !this.#noRepeat.includes(tool.name),
      timeoutMs,
      endsWith: context.abortSignal ?? signal,
      // The step records how the tool changes the context object, so that a new host can repeat those changes.
      watch: { context: this.context, tool: tool.name },
    };
    /** @type {Record<string, unknown> | undefined} */
    let metadata;

    // The work of the step. The tool can add metadata to its result.
    const run = async (/** @type {Attempt} */ { step }) => {
      this.worked = true;
      const setResultMetadata = (/** @type {object} */ more) => {
        metadata = { ...metadata, ...more };
      };
      try {
        const toolContext = { ...context, ...(timeoutMs && { abortSignal: step.signal }), step, setResultMetadata };
        return await validateOutput(tool, await tool.execute(input, toolContext));
      } catch (cause) {
        if (isInputRequired(cause)) throw cause;
        // This is the text that TanStack gives the model.
        throw new StepFailed(cause instanceof Error ? cause.message : "Unknown error", { cause });
      }
    };
    try {
      // There are three cases: the run has the output already, an `execute:` step, or a `tool:` step.
      const earlierExecution = this.#steps.reuse(toolCallId);
      const { scope } = this.#steps;
      if (earlierExecution) {
        // This run has executed the approved call before. That loop can have failed before it stored the result.
        const lacksResult = scope.countOf(`execute:${toolCallId}`) > scope.countOf(`result:${toolCallId}`);
        if (!lacksResult) this.idsWithResult.add(toolCallId);
        return outputOf(await earlierExecution, context);
      }
      // An older version ran an edited call as a `tool:` step. If such a step has begun, this host continues it.
      const isEdited = this.edits.has(toolCallId) && scope.past.attemptsOf(`tool:${escaped(toolCallId)}#1`) === 0;
      // In each of these cases, the result that `chat` yields can differ from the tool's output, or needs further
      // events.
      const resultCanChange =
        this.#middlewareCanChangeResults || isEdited || tool.resultMetadataSchema || tool.metadata?.mcp;
      if (resultCanChange) {
        const stored = await this.#steps.step(
          `execute:${toolCallId}`,
          (attempt) => run(attempt).then((output) => ({ output, metadata }), inputRequestOf),
          // `exact` keeps the types in the output that JSON would lose.
          { ...settings, exact: true, callId: toolCallId },
        );
        return outputOf(stored, context);
      }
      // The metadata of the result says whether the output was a text or a list of content parts, because the log
      // stores each output as a string.
      const describe = (/** @type {unknown} */ output) =>
        typeof output === "string"
          ? { ...metadata, tanstack: { toolResultKind: "text" } }
          : withPartsMark(output, metadata);
      const result = this.#steps.tool(toolCallId, run, { ...settings, metadata: describe });
      this.idsWithResult.add(toolCallId);
      return await result;
    } catch (error) {
      // The tool was cut off, and must not run again. The model gets a result that says so.
      if (error instanceof StepInterrupted) return JSON.parse(interruptedResult(error.code));
      throw error;
    }
  }
}

/**
 * Gives `chat` the output of a tool, or throws the tool's request for input. Records store that request as `question`.
 * @param {import("../steps/approved-call-lock.js").Execution} execution
 * @param {any} context of the tool
 */
function outputOf({ output, metadata, question }, context) {
  if (question) throw question;
  if (metadata) context.setResultMetadata(metadata);
  return output;
}

/**
 * Validates the output of a tool against its schema, and returns the value that the schema makes of it.
 * @param {any} tool
 * @param {unknown} output
 */
async function validateOutput({ outputSchema }, output) {
  const { value, issues } = (await outputSchema?.["~standard"]?.validate?.(output)) ?? { value: output };
  if (issues)
    throw new Error(`Validation failed: ${issues.map((/** @type {any} */ { message }) => message).join(", ")}`);
  return value;
}

/** @param {any} error */
const isInputRequired = (error) => error?.name === "MCPInputRequiredError";

/**
 * Returns an MCP server's request for input as the result of a step. It is no failure: the run ends as `waiting`.
 * @param {any} error
 */
function inputRequestOf(error) {
  if (!isInputRequired(error)) throw error;
  const { name, kind, request, reason } = error;
  return { question: { name, kind, request, reason } };
}
