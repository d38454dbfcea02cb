// A UI message has a whole reply, with each tool result inside the part of its call. A model needs two messages for
// each model call instead: an assistant message with what it has sent, and a tool message with the results. This file
// splits replies in that way:
//
//   UI message          step-start, text, `find` with its output, step-start, text
//   assistant message   text, call of `find`
//   tool message        result of `find`
//   assistant message   text
import { decodeForPrompt, typesKey } from "../../value-codec.js";
import { sdkFieldsOf } from "./event-metadata.js";
import { ModelCallMessages, rankOfResult } from "./model-call-messages.js";
import { contentOf, toolCallPart, outputOf } from "./model-message-parts.js";
import { partPositions } from "./to-ui-messages.js";
import { defined } from "./ui-message-parts.js";

/** Collects the messages for a model. */
export class PromptBuilder {
  /**
   * The prompt in its order.
   * @type {Array<{ message: any } | ModelCallMessages>}
   */
  #entries = [];
  /** @type {Map<string | undefined, ModelCallMessages>} */
  #modelCallsById = new Map();
  /** @type {ProviderResult[]} */
  #unplacedResults = [];
  /** The metadata of each tool result and its index in the log, by the id of its tool call. */
  #loggedResults;
  #tools;

  /**
   * @param {any[]} logged the AG-UI messages from which the UI messages were built
   * @param {Record<string, any> | undefined} tools
   */
  constructor(logged, tools) {
    this.#loggedResults = new Map(
      logged.map((message, logIndex) => [message.toolCallId, { metadata: message.metadata, logIndex }]),
    );
    this.#tools = tools;
  }

  /** @param {object} message a user or system message, in the form for a model */
  add(message) {
    this.#entries.push({ message });
  }

  /** @param {any[]} parts of a reply from `toUIMessages`, which begins each model call with a `step-start` */
  async addReply(parts) {
    // If a model call has sent nothing but the result of a provider's tool, the reply has no `step-start` for it. Such
    // results go into this extra model call at the end of the reply.
    const extraModelCall = new ModelCallMessages();
    let modelCall = extraModelCall;
    for (const part of parts) {
      // The log says which model call has sent the part, and at which position.
      const { step: modelCallId, index = 0 } = partPositions.get(part) ?? {};
      if (part.type === "step-start") {
        modelCall = new ModelCallMessages();
        this.#entries.push(modelCall);
        this.#modelCallsById.set(modelCallId, modelCall);
      } else if (part.toolCallId === undefined) {
        for (const content of contentOf(part)) modelCall.addToAssistant(index, content);
      } else {
        await this.#addToolCall(part, { modelCall, index, extraModelCall });
      }
    }
    this.#entries.push(extraModelCall);
  }

  /** Returns the finished prompt, without empty messages. */
  messages() {
    for (const { modelCallId, extraModelCall, index, result } of this.#unplacedResults) {
      const modelCall = this.#modelCallsById.get(modelCallId) ?? extraModelCall;
      modelCall.addToAssistant(index, result);
    }
    return this.#entries
      .flatMap((entry) => (entry instanceof ModelCallMessages ? entry.messages() : [entry.message]))
      .filter(({ content }) => content.length > 0);
  }

  /**
   * Adds a tool call, and its approval and its result if the model needs them.
   * @param {any} part
   * @param {Location} location
   */
  async #addToolCall(part, location) {
    const { modelCall, index } = location;
    const { toolCallId, toolName = part.type.slice("tool-".length), providerExecuted } = part;
    modelCall.addToAssistant(index, toolCallPart(part, toolName));
    if (needsApprovalParts(part)) modelCall.addApproval(index, part);
    if (!needsResult(part)) return;

    const { metadata, logIndex = 0 } = this.#loggedResults.get(toolCallId) ?? {};
    // If the output had values that JSON lacks, such as bytes, the metadata lists their types.
    const decoded = decodeForPrompt(part.output, metadata?.[typesKey]);
    const output = await outputOf({ ...part, output: decoded }, this.#tools?.[toolName]);
    const providerOptions = part.resultProviderMetadata ?? part.callProviderMetadata;
    const result = defined({ type: "tool-result", toolCallId, toolName, output, providerOptions });
    // A tool message has the results without an approval request first, then the approved ones, then the denied ones.
    if (providerExecuted) this.#addProviderResult(result, metadata, location);
    else modelCall.addToTool(rankOfResult(part, logIndex), result);
  }

  /**
   * Adds the result of a tool that the provider has run. It belongs in the assistant message with which it came. If its
   * metadata does not name that model call, it directly follows its tool call.
   * @param {object} result
   * @param {unknown} metadata
   * @param {Location} call
   */
  #addProviderResult(result, metadata, call) {
    const { step: modelCallId, index = 0 } = sdkFieldsOf({ metadata });
    if (modelCallId === undefined) call.modelCall.addToAssistant(call.index, result);
    else this.#unplacedResults.push({ result, modelCallId, index, extraModelCall: call.extraModelCall });
  }
}

/**
 * @typedef {Object} Location where a tool call is in its reply
 * @property {ModelCallMessages} modelCall
 * @property {number} index its position in that model call, or 0 if the log does not say
 * @property {ModelCallMessages} extraModelCall
 */

/**
 * @typedef {Object} ProviderResult a result that waits, because its model call may not have been added yet
 * @property {object} result
 * @property {string} modelCallId
 * @property {number} index its position in that model call
 * @property {ModelCallMessages} extraModelCall
 */

/**
 * Reports whether the prompt needs the approval request of a tool call, and the response to it. It does in two cases:
 * - The user has decided, but the call has no outcome yet ("approval-responded"). The SDK acts on that decision.
 * - The provider runs the tool. It also needs the decisions on which it has already acted.
 * @param {any} part
 */
const needsApprovalParts = ({ state, approval, providerExecuted }) =>
  state === "approval-responded" || (providerExecuted && approval?.approved !== undefined);

/**
 * Reports whether the prompt needs a result for a tool call. A provider's tool gets only a result that it really had.
 * Any other call must have one, so an unfinished call gets an error. The exception is a call on which the user has just
 * decided: the SDK adds its result.
 * @param {any} part
 */
function needsResult({ state, providerExecuted }) {
  if (providerExecuted) return state === "output-available" || state === "output-error";
  return state !== "approval-responded";
}
