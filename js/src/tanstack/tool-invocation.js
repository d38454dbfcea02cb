// Calls the function of one TanStack tool inside a step, as `chat` itself would: it validates the output, collects the
// metadata of the result, and turns an exception into the text for the model.
//
// A tool of an MCP server can also throw a request for input from the user. That is stored like an output.
import { StepFailed } from "../steps/errors.js";
import { PublicError } from "../steps/public-error.js";
import { withPartsMark } from "./to-tanstack-messages.js";
/** @import { Attempt } from "../types.js" */

export class ToolInvocation {
  #tool;
  #input;
  #context;
  #timeoutMs;
  /**
   * What the tool has passed to `setResultMetadata`.
   * @type {Record<string, unknown> | undefined}
   */
  metadata;

  /**
   * @param {any} tool
   * @param {unknown} input
   * @param {any} context what `chat` passes to the tool
   * @param {number | undefined} timeoutMs
   */
  constructor(tool, input, context, timeoutMs) {
    this.#tool = tool;
    this.#input = input;
    this.#context = context;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Runs the tool, and returns its validated output.
   * @param {Attempt} attempt
   */
  async run({ step }) {
    const setResultMetadata = (/** @type {object} */ more) => {
      this.metadata = { ...this.metadata, ...more };
    };
    try {
      const context = {
        ...this.#context,
        // With a timeout, the tool gets the step's signal instead of that of `chat`, so that the timeout aborts it.
        ...(this.#timeoutMs && { abortSignal: step.signal }),
        step,
        setResultMetadata,
      };
      return await validateOutput(this.#tool, await this.#tool.execute(this.#input, context));
    } catch (cause) {
      if (isInputRequired(cause)) throw cause;
      // This is the text that TanStack gives the model.
      throw new StepFailed(cause instanceof Error ? cause.message : "Unknown error", { cause });
    }
  }

  /**
   * Returns the metadata for the TOOL_CALL_RESULT. It says whether the output was a text or a list of content parts,
   * because the log stores each output as a string.
   * @param {unknown} output
   */
  resultMetadata(output) {
    if (typeof output === "string") return { ...this.metadata, tanstack: { toolResultKind: "text" } };
    // This adds a flag if the output is a list of parts with files.
    return withPartsMark(output, this.metadata);
  }
}

/**
 * Gives `chat` the output of a tool, or throws the tool's request for input. Records store that request as `question`.
 * @param {import("../steps/approved-call-outcomes.js").ToolOutcome} outcome
 * @param {any} context of the tool
 */
export function outputOf({ output, metadata, question }, context) {
  if (question) throw question;
  if (metadata) context.setResultMetadata(metadata);
  return output;
}

/**
 * Validates the output of a tool against its schema, and returns the value that the schema makes of it.
 * @param {any} tool
 * @param {unknown} output
 */
export async function validateOutput({ outputSchema }, output) {
  const { value, issues } = (await outputSchema?.["~standard"]?.validate?.(output)) ?? { value: output };
  if (!issues) return value;
  const messages = issues.map((/** @type {any} */ { message }) => message);
  throw new PublicError("invalid_output", `Validation failed: ${messages.join(", ")}`);
}

/** @param {any} error */
const isInputRequired = (error) => error?.name === "MCPInputRequiredError";

/**
 * Returns an MCP server's request for input as the result of a step. It is no failure: the run ends as `waiting`.
 * @param {any} error
 */
export function inputRequestOf(error) {
  if (!isInputRequired(error)) throw error;
  const { name, kind, request, reason } = error;
  return { question: { name, kind, request, reason } };
}
