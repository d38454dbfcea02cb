// Wraps the tools of TanStack's `chat`, so that each tool call is a step, and a new host does not repeat it. There are
// two kinds of step:
//
//   - `tool:ID` runs the tool, and stores its TOOL_CALL_RESULT. This is the usual kind
//   - `execute:ID` only keeps the output for the next host. It is used if `chat` may still change the result, for
//     example through middleware. tool-results.js then stores the final result, in a step `result:ID`
import { ChangeTracker } from "../context/change-tracker.js";
import { interruptedResult } from "../events.js";
import { StepFailed, StepInterrupted } from "../steps/errors.js";
import { withResultsInTheirTurns } from "./older-turn-interrupts.js";
import { ToolInvocation, inputRequestOf, outputOf, validateOutput } from "./tool-invocation.js";
import { ToolResults } from "./tool-results.js";
/** @import { Attempt, Execution, Json } from "../types.js" */

/** TanStack's own tool for finding lazy tools. It changes the state of the loop, so each host must run it. */
const discoveryToolName = "__lazy__tool__discovery__";

/** Wraps the tools of one `chat`. */
export class DurableTools {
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
   * Whether a call that needs an approval may run. `restrictApprovals` in invoke-state.js sets this.
   * @type {(toolCallId: string, toolName: string) => boolean}
   */
  isApproved = () => true;
  /** Whether this host has run a tool. invoke-state.js learns from it that the replay is over. */
  hasRun = false;
  /** Tracks the context object, in which tools can keep values for later tools. */
  context = new ChangeTracker();

  /**
   * @param {import("../steps/agent-loop-steps.js").AgentLoopSteps} steps
   * @param {Execution} execution
   * @param {Json} options of `chat`
   * @param {string[]} noRepeat
   */
  constructor(steps, execution, { tools = [], middleware = [], context, repairToolInput }, noRepeat) {
    if (!Array.isArray(noRepeat)) throw new TypeError("invoke: noRepeat must be an array with names of tools");
    this.context.objects = { context };
    this.#unmatchedNoRepeat = new Set(noRepeat);
    this.#steps = steps;
    this.#noRepeat = noRepeat;
    this.results = new ToolResults(steps, execution, middleware);
    const onAfterToolCall = this.results.afterToolCall.bind(this.results);
    this.#middlewareCanChangeResults = middleware.some(
      (/** @type {any} */ hooks) => hooks.onAfterToolCall || hooks.onToolPhaseComplete || hooks.onChunk,
    );
    const onConfig = (/** @type {any} */ { phase }, /** @type {any} */ config) => this.#configure(phase, config);
    // `repairToolInput` is the program's function that corrects invalid arguments. As a step, it runs only once.
    const durableRepair = async (/** @type {any} */ failed) => {
      const repair = async () => ({ input: await repairToolInput(failed) });
      const { id } = failed.toolCall;
      const repaired = steps.step(`repair:${id}`, repair, { endsWith: steps.signal });
      repaired.catch((error) => this.results.noteException(id, error));
      return (await repaired).input;
    };
    /**
     * The options of `chat` that use steps. The middleware finds the tools that MCP servers and other middleware add.
     */
    this.options = {
      tools: tools.map((/** @type {any} */ tool) => this.#wrap(tool)),
      middleware: [...middleware, { name: "runlog", onConfig, onAfterToolCall }],
      ...(typeof repairToolInput === "function" && { repairToolInput: durableRepair }),
    };
  }

  /**
   * `chat` calls this at its start and before each model call. It wraps the tools that have been added meanwhile.
   * Before a model call, it also moves each tool result to the turn of its call.
   * @param {string} phase
   * @param {any} config
   */
  #configure(phase, config) {
    const tools = config.tools.map((/** @type {any} */ tool) => this.#wrap(tool));
    if (phase !== "beforeModel") return { tools };
    this.results.isAfterModelCall = true;
    const [unknown] = this.#unmatchedNoRepeat;
    if (unknown !== undefined) throw new TypeError(`invoke: noRepeat names ${unknown}, which is no tool`);
    return { tools, providerMessages: withResultsInTheirTurns(config.providerMessages ?? config.messages) };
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
    const settings = this.#stepSettings(tool, context);
    const invocation = new ToolInvocation(tool, input, context, settings.timeoutMs);
    const run = (/** @type {Attempt} */ attempt) => {
      this.hasRun = true;
      return invocation.run(attempt);
    };
    const isHeld = this.#resultCanChange(tool, toolCallId);
    const warnsWithoutMark =
      settings.marksCutOff && this.#steps.warnsWithoutMark(`${isHeld ? "execute" : "tool"}:${toolCallId}`);
    try {
      const earlierOutcome = this.#reuseOutcome(toolCallId);
      if (earlierOutcome) return outputOf(await earlierOutcome, context);
      if (isHeld) {
        const stored = await this.results.hold(
          toolCallId,
          // If an MCP server asks for more input, the tool throws. `inputRequestOf` stores that as a result.
          (attempt) => run(attempt).then((output) => ({ output, metadata: invocation.metadata }), inputRequestOf),
          // `exact` keeps the types in the output that JSON would lose.
          { ...settings, exact: true },
        );
        return outputOf(stored, context);
      }
      const metadata = (/** @type {unknown} */ output) => invocation.resultMetadata(output);
      const result = this.#steps.tool(toolCallId, run, { ...settings, metadata });
      this.results.storedIds.add(toolCallId);
      return await result;
    } catch (error) {
      if (!(error instanceof StepInterrupted)) {
        if (error instanceof StepFailed) this.results.noteException(toolCallId, error);
        throw error;
      }
      // The tool was cut off, and must not run again. The model gets a result that says so.
      if (warnsWithoutMark) this.results.markCutOff(toolCallId);
      return JSON.parse(interruptedResult(error.code));
    }
  }

  /**
   * @param {any} tool
   * @param {any} context
   */
  #stepSettings(tool, context) {
    const { toolTimeoutMs: timeoutMs, signal } = this.#steps;
    return {
      repeat: !this.#noRepeat.includes(tool.name),
      timeoutMs,
      marksCutOff: !this.results.isMarked(context.toolCallId),
      endsWith: context.abortSignal ?? signal,
      // The step records how the tool changes the context object, so that a new host can repeat those changes.
      watch: { context: this.context, tool: tool.name },
    };
  }

  /**
   * An agent can run `chat` (a "loop") more than once in a run. If an earlier loop has executed an approved call, this
   * returns that outcome, so that one approval does not run the tool twice.
   * @param {string} toolCallId
   */
  #reuseOutcome(toolCallId) {
    const outcome = this.#steps.reuse(toolCallId);
    if (!outcome) return undefined;
    if (!this.results.held.lacksResult(toolCallId)) this.results.storedIds.add(toolCallId);
    return outcome;
  }

  /**
   * Reports whether the result that `chat` yields can differ from the tool's output, or needs further events.
   * @param {any} tool
   * @param {string} toolCallId
   */
  #resultCanChange(tool, toolCallId) {
    // Old records have a `tool:` step for an edited call, and with `onToolPhaseComplete`. This host continues that.
    if (this.results.held.hasBegun(`tool:${toolCallId}`)) return false;
    const isEdited = this.results.edits.has(toolCallId);
    return this.#middlewareCanChangeResults || isEdited || tool.resultMetadataSchema || tool.metadata?.mcp;
  }
}
