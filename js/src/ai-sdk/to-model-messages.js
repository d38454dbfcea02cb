// Converts AG-UI messages into the messages that the AI SDK gives a model. It goes through UI messages, which already
// join each call with its approval and result.
//
// The parts must get the order in which the SDK first gave them to the model. A provider signs its reasoning together
// with the prompt, so it can reject a prompt that does not begin with the one before.
import { leftOutNote } from "../conversation/rejected-attachments.js";
import { forModel } from "../conversation/untrusted-instructions.js";
import { hasSummary } from "../events.js";
import { checkOptions } from "../options/option-names.js";
import { decode, typesKey } from "../value-codec.js";
import { markOf, withoutItemIds } from "./event-metadata.js";
import { defined, partPositions, toUIMessages } from "./to-ui-messages.js";

/**
 * Returns a conversation in which each call has a result, or a decision that the SDK will act on.
 * @param {Parameters<typeof toUIMessages>[0]} history
 * @param {{ tools?: Record<string, any>, allowUntrustedInstructions?: boolean }} [options]
 * @returns {Promise<any[]>}
 */
export async function toModelMessages(history, options) {
  const { tools, allowUntrustedInstructions } = checkOptions("toModelMessages", options);
  const { messages: all, interrupts } = Array.isArray(history) ? { messages: history, interrupts: [] } : history;
  const prompt = new PromptBuilder(all, tools);
  const converted = toUIMessages({
    messages: forModel(all, allowUntrustedInstructions).map(withPlainCalls),
    interrupts,
  });
  for (const message of converted) {
    const { role, parts } = message;
    if (role === "system") prompt.add(systemMessage(parts));
    if (role === "user") prompt.add(userMessage(parts, message === converted.at(-1)));
    if (role === "assistant") await prompt.addReply(parts);
  }
  // A summary removes the older reasoning, unless the node has marked the history as keeping it.
  const hasLostReasoning = hasSummary(all) && !all.some(({ metadata }) => metadata?.["runlog.keepsReasoning"]);
  const messages = prompt.messages().map(withoutRoleOptions);
  return hasLostReasoning ? messages.map(withoutLooseIds) : messages;
}

/** @param {any[]} parts of a UI message */
function systemMessage(parts) {
  const content = parts.map(({ text }) => text ?? "").join("");
  return defined({ role: "system", content, providerOptions: parts[0]?.providerMetadata });
}

/**
 * @param {any[]} parts of a UI message
 * @param {boolean} isNewest whether the message ends the conversation. Only then may an invalid file fail the run
 */
function userMessage(parts, isNewest) {
  const usableParts = isNewest ? parts : parts.map(withValidFile);
  return { role: "user", content: usableParts.flatMap(contentOf) };
}

/** @param {any} message */
function withoutRoleOptions(message) {
  if (message.role === "system") return message;
  return { ...message, content: message.content.map(withoutRole) };
}

/**
 * Removes `role` from the provider options of a part. `@ai-sdk/openai-compatible` copies these options into the
 * message, so a frontend could use them to write a system message.
 * @param {any} part
 */
function withoutRole(part) {
  if (!part.providerOptions) return part;
  const providerOptions = structuredClone(part.providerOptions);
  for (const options of Object.values(providerOptions)) delete options?.role;
  return { ...part, providerOptions };
}

/**
 * Removes the item ids from a reply without reasoning, because they are invalid without it. In a run from before
 * cluster level 14, a summary removes all older reasoning.
 * @param {{ role: string, content: any[] }} message
 */
function withoutLooseIds(message) {
  if (message.role !== "assistant" || message.content.some(({ type }) => type === "reasoning")) return message;
  const content = message.content.map((part) =>
    part.providerOptions ? { ...part, providerOptions: withoutItemIds(part.providerOptions) } : part,
  );
  return { ...message, content };
}

/**
 * Makes the calls of a provider's built-in tools ordinary calls, if the durable fetch has recorded them. They do not
 * have the form that the SDK's providers expect of their own tools.
 * @param {any} message
 */
const withPlainCalls = (message) => ({
  ...message,
  toolCalls: message.toolCalls?.map((/** @type {any} */ call) => ({
    ...call,
    metadata: { ...call.metadata, providerTool: undefined },
  })),
});

/**
 * @typedef {Array<{ position: number, part: object }>} Content the parts of a message. `position` is only a sort key,
 *   and parts with equal keys keep the order in which they were added
 * @typedef {{ assistant: Content, tool: Content }} Turn one model call. It becomes an assistant message with the reply,
 *   and a tool message with the outcomes of its calls. The sort key has another source in each of the two:
 *   - In `assistant`, it is the index at which the model sent the part, or 0 if the log does not say. An approval
 *     request has the index of its call, and so follows it.
 *   - In `tool`, it is a rank from `positionOfResult`. An approval response has the rank 0.
 */

/**
 * Collects the messages for a model. A UI message has a whole reply, with each result inside the part of its call. A
 * model needs separate messages for each model call, so a reply is converted in three steps:
 *   1. `addReply` begins a turn at each `step-start` part, and adds the following parts to that turn.
 *   2. `#addCall` splits the part of a tool call. The call goes into the turn's `assistant`, and the result into its
 *      `tool`. The exception is a tool that the provider has run: its result belongs in the `assistant` of the model
 *      call in which it came. That turn may not exist yet, so the result waits in `#providerResults`.
 *   3. `messages` moves those results into their turns, sorts the parts of each turn, and drops empty messages.
 *
 * For example, the model says a text and calls `pay` and `find`. `pay` needs an approval, so its result comes later:
 *
 *   UI parts    step-start, text, pay (approved, with output), find (with output)
 *   assistant   text (position 0), call of pay (1), call of find (2)
 *   tool        result of find (position 0), result of pay (1 + its index in the log)
 */
class PromptBuilder {
  /**
   * The prompt in its order: finished user and system messages, and turns.
   * @type {Array<{ message: any } | Turn>}
   */
  #entries = [];
  /**
   * The turns of `#entries` again, by the id of their model call (`step`). Only `#providerResults` need this index.
   * @type {Map<string | undefined, Turn>}
   */
  #turns = new Map();
  /**
   * The results of tools that the provider has run. Such a result can come in a later model call than its tool call.
   * `step` names that model call. `fallback` is the `trailingTurn` of the reply, for a model call without a turn.
   * @type {Array<{ step: string, fallback: Turn } & Content[number]>}
   */
  #providerResults = [];
  /** The metadata of each tool result and its index in the log, by call id. */
  #results;
  #tools;

  /**
   * @param {any[]} logged
   * @param {Record<string, any> | undefined} tools
   */
  constructor(logged, tools) {
    this.#results = new Map(
      logged.map((message, logIndex) => [message.toolCallId, { metadata: message.metadata, logIndex }]),
    );
    this.#tools = tools;
  }

  /** @param {object} message */
  add(message) {
    this.#entries.push({ message });
  }

  /**
   * Adds a reply, which can consist of several model calls.
   * @param {any[]} parts of a UI message
   */
  async addReply(parts) {
    /**
     * An extra turn at the end of the reply, which is usually empty. A model call can send nothing but the result of a
     * provider's tool. That result is inside the part of its earlier tool call, so this model call has no `step-start`
     * and no turn. `messages` puts such a result here.
     * @type {Turn}
     */
    const trailingTurn = { assistant: [], tool: [] };
    // This is only an initial value, and gets no part: `toUIMessages` begins each reply with a `step-start`.
    let turn = trailingTurn;
    for (const part of parts) {
      // `partPositions` has the id of the model call for a `step-start`, and the index for any other part.
      const { step, index: position = 0 } = partPositions.get(part) ?? {};
      if (part.type === "step-start") {
        turn = { assistant: [], tool: [] };
        this.#entries.push(turn);
        this.#turns.set(step, turn);
      } else if (part.toolCallId === undefined) {
        for (const content of contentOf(part)) turn.assistant.push({ position, part: content });
      } else {
        await this.#addCall(turn, position, part, trailingTurn);
      }
    }
    this.#entries.push(trailingTurn);
  }

  /** Returns the finished prompt, without empty messages. */
  messages() {
    for (const { step, fallback, ...result } of this.#providerResults) {
      const turn = this.#turns.get(step) ?? fallback;
      turn.assistant.push(result);
    }
    const messages = [];
    for (const entry of this.#entries) {
      if ("message" in entry) {
        messages.push(entry.message);
      } else {
        messages.push({ role: "assistant", content: sortedParts(entry.assistant) });
        messages.push({ role: "tool", content: sortedParts(entry.tool) });
      }
    }
    return messages.filter(({ content }) => content.length > 0);
  }

  /**
   * Adds a tool call, and its approval and its result if it needs them.
   * @param {Turn} turn
   * @param {number} position the sort key of the call in `turn.assistant`
   * @param {any} part of a UI message
   * @param {Turn} trailingTurn the extra turn at the end of the reply. See `addReply`
   */
  async #addCall(turn, position, part, trailingTurn) {
    const { toolCallId, toolName = part.type.slice("tool-".length), state, approval, providerExecuted } = part;
    turn.assistant.push({ position, part: toolCallPart(part, toolName) });

    // The SDK acts on a new decision. A provider also needs the old decisions about its own tools.
    const hasNewDecision = state === "approval-responded";
    if (hasNewDecision || (providerExecuted && approval?.approved !== undefined)) addApproval(turn, position, part);

    const hasOutput = state === "output-available" || state === "output-error";
    // A call with a new decision gets its result from the SDK. Any other call of our own tools needs one here, if only
    // an error. A provider's tool gets only a result that it really had.
    const needsResult = providerExecuted ? hasOutput : !hasNewDecision;
    if (!needsResult) return;

    const { metadata, logIndex = 0 } = this.#results.get(toolCallId) ?? {};
    const decoded = decode(part.output, metadata?.[typesKey]);
    const output = await outputOf({ ...part, output: decoded }, this.#tools?.[toolName]);
    const providerOptions = part.resultProviderMetadata ?? part.callProviderMetadata;
    const result = defined({ type: "tool-result", toolCallId, toolName, output, providerOptions });

    // The result of our own tool goes into the tool message. That of a provider's tool is a part of an assistant
    // message. Its `metadata["ai-sdk"]` can say in which model call (`step`) and at which `index` it came. If it does
    // not, the result directly follows its call.
    const { step, index = 0 } = markOf({ metadata });
    if (!providerExecuted) turn.tool.push({ position: positionOfResult(part, logIndex), part: result });
    else if (step === undefined) turn.assistant.push({ position, part: result });
    else this.#providerResults.push({ step, fallback: trailingTurn, position: index, part: result });
  }
}

/** @param {Content} content */
const sortedParts = (content) => content.sort((a, b) => a.position - b.position).map(({ part }) => part);

/**
 * Returns the part of a model message for a tool call.
 * @param {any} part of a UI message
 * @param {string} toolName
 */
function toolCallPart({ toolCallId, state, input, providerExecuted, callProviderMetadata }, toolName) {
  const isInvalid = state === "output-error" && typeof input !== "object";
  return defined({
    type: "tool-call",
    toolCallId,
    toolName,
    input: isInvalid ? {} : input,
    providerExecuted,
    providerOptions: callProviderMetadata,
  });
}

/**
 * Adds the approval request of a call, and the response to it.
 * @param {Turn} turn
 * @param {number} position the sort key of the call in `turn.assistant`
 * @param {any} part of a UI message
 */
function addApproval(turn, position, { toolCallId, approval, providerExecuted }) {
  const { id: approvalId, approved, reason, signature, inputSchemaInput } = approval;
  const request = defined({ type: "tool-approval-request", approvalId, toolCallId, signature, inputSchemaInput });
  const response = defined({ type: "tool-approval-response", approvalId, approved, reason, providerExecuted });
  turn.assistant.push({ position, part: request });
  turn.tool.push({ position: 0, part: response });
}

/**
 * Returns the sort key of a result in a tool message, so that results have the order that the SDK gave them:
 *   1. The results of calls without an approval request, in the order of their calls. All have the key 0.
 *   2. The results of approved calls, in the order of the log. The run with the decisions has added them as they ended.
 *   3. The denials, which that run has added last.
 * @param {any} part
 * @param {number} logIndex the index of the result among the messages of the log
 */
function positionOfResult({ approval, toolCallId }, logIndex) {
  // A denial without an interrupt has the id of its call.
  const wasRequested = approval && approval.id !== toolCallId;
  if (!wasRequested) return 0;
  return approval.approved ? 1 + logIndex : Number.MAX_SAFE_INTEGER;
}

/**
 * Replaces a file without a valid URL with a note. The file has failed its own run, and must not fail the later ones.
 * @param {any} part
 */
function withValidFile(part) {
  const isInvalidFile = part.type === "file" && !part.providerReference && !URL.canParse(part.url);
  return isInvalidFile ? leftOutNote : part;
}

/**
 * Returns what a model gets of a part that is not a call. It gets no sources.
 * @param {any} part
 * @returns {object[]}
 */
function contentOf(part) {
  const { type, providerMetadata: providerOptions } = part;
  switch (type) {
    case "text":
    case "reasoning":
      return [defined({ type, text: part.text, providerOptions })];
    case "file":
    case "reasoning-file": {
      const { url, mediaType, filename, providerReference: reference } = part;
      const data = reference ? { type: "reference", reference } : new URL(url);
      return [defined({ type, data, mediaType, filename, providerOptions })];
    }
    case "custom":
      return [defined({ type, kind: part.kind, providerOptions })];
    default:
      return [];
  }
}

/**
 * Returns the outcome of a call as the model gets it. The tool's `toModelOutput` can return a promise.
 * @param {any} part
 * @param {any} tool
 */
function outputOf({ state, toolCallId, input, output, errorText, approval, providerExecuted }, tool) {
  if (state === "output-denied") return defined({ type: "execution-denied", reason: approval.reason });
  if (state === "output-error") return { type: providerExecuted ? "error-json" : "error-text", value: errorText };
  if (state !== "output-available")
    return { type: "error-text", value: "This call has no result. It may have had an effect." };
  const customOutput = tool?.toModelOutput?.({ toolCallId, input, output });
  return customOutput ?? { type: typeof output === "string" ? "text" : "json", value: asJson(output) };
}

/**
 * Converts an output as the SDK does. A BigInt would fail each later run of the thread, so it becomes a string.
 * @param {unknown} output
 */
const asJson = (output) =>
  JSON.parse(JSON.stringify(output ?? null, (_, value) => (typeof value === "bigint" ? String(value) : value)));
