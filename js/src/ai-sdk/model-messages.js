// AG-UI messages as messages for a model of the AI SDK. They have the order in which the SDK has given them to the
// model. A provider can refuse a prompt that does not begin with the one before, because it has signed its reasoning
// together with that.
import { leftOutNote } from "../conversation/rejected-attachments.js";
import { forModel } from "../conversation/untrusted-instructions.js";
import { hasSummary } from "../events.js";
import { checkOptions } from "../options/option-names.js";
import { decode, typesKey } from "../value-codec.js";
import { markOf, withoutItemIds } from "./event-metadata.js";
import { defined, places, toUIMessages } from "./ui-messages.js";

/**
 * Returns a conversation in which each call has a result, or a decision that the SDK will act on.
 * @param {Parameters<typeof toUIMessages>[0]} history
 * @param {{ tools?: Record<string, any>, allowUntrustedInstructions?: boolean }} [options]
 * @returns {Promise<any[]>}
 */
export async function toModelMessages(history, options) {
  const { tools, allowUntrustedInstructions } = checkOptions("toModelMessages", options);
  const { messages: all, interrupts } = Array.isArray(history) ? { messages: history, interrupts: [] } : history;
  const prompt = new Prompt(all, tools);
  const converted = toUIMessages({
    messages: forModel(all, allowUntrustedInstructions).map(withPlainCalls),
    interrupts,
  });
  for (const message of converted) {
    const { role, parts } = message;
    if (role === "system")
      prompt.add(
        defined({
          role,
          content: parts.map((/** @type {any} */ { text }) => text ?? "").join(""),
          providerOptions: parts[0]?.providerMetadata,
        }),
      );
    if (role === "user")
      prompt.add({ role, content: (message === converted.at(-1) ? parts : parts.map(readable)).flatMap(contentOf) });
    if (role === "assistant") await prompt.addAnswer(parts);
  }
  const hasLostReasoning = hasSummary(all) && !all.some(({ metadata }) => metadata?.["runlog.keepsReasoning"]);
  const messages = prompt
    .messages()
    .map((message) =>
      message.role === "system" ? message : { ...message, content: message.content.map(withoutRole) },
    );
  return hasLostReasoning ? messages.map(withoutLooseIds) : messages;
}

/**
 * `@ai-sdk/openai-compatible` copies the options of a part into its message. With a `role` in them, a page would write
 * an instruction.
 * @param {any} part
 */
function withoutRole(part) {
  if (!part.providerOptions) return part;
  const providerOptions = structuredClone(part.providerOptions);
  for (const options of Object.values(providerOptions)) delete options?.role;
  return { ...part, providerOptions };
}

/**
 * In a run from before level 14, a summary removes all older reasoning.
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
 * The built-in tools of the durable fetch do not have the form that the SDK's providers expect of theirs.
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
 * @typedef {Array<{ place: number, part: object }>} Content the parts of a message, which `place` sorts
 * @typedef {{ assistant: Content, tool: Content }} Turn one answer of the model, and the outcomes of its calls
 */

/** Collects the messages for a model. */
class Prompt {
  /** @type {Array<{ message: any } | Turn>} */
  #entries = [];
  /**
   * By the ids of their steps.
   * @type {Map<string | undefined, Turn>}
   */
  #turns = new Map();
  /**
   * The results of the provider's tools. One can come in a later answer than its call.
   * @type {Array<{ step: string, otherwise: Turn } & Content[number]>}
   */
  #provided = [];
  #results;
  #tools;

  /**
   * @param {any[]} logged
   * @param {Record<string, any> | undefined} tools
   */
  constructor(logged, tools) {
    this.#results = new Map(
      logged.map((message, arrival) => [message.toolCallId, { metadata: message.metadata, arrival }]),
    );
    this.#tools = tools;
  }

  /** @param {object} message */
  add(message) {
    this.#entries.push({ message });
  }

  /** @param {any[]} parts of a UI message */
  async addAnswer(parts) {
    /**
     * For a model call that has sent nothing but results.
     * @type {Turn}
     */
    const last = { assistant: [], tool: [] };
    let turn = last;
    for (const part of parts) {
      const { step, index: place = 0 } = places.get(part) ?? {};
      if (part.type === "step-start") {
        this.#entries.push((turn = { assistant: [], tool: [] }));
        this.#turns.set(step, turn);
      } else if (part.toolCallId === undefined) {
        turn.assistant.push(...contentOf(part).map((content) => ({ place, part: content })));
      } else {
        await this.#addCall(turn, place, part, last);
      }
    }
    this.#entries.push(last);
  }

  messages() {
    for (const { step, otherwise, ...result } of this.#provided)
      (this.#turns.get(step) ?? otherwise).assistant.push(result);
    const sorted = (/** @type {Content} */ content) =>
      content.sort((a, b) => a.place - b.place).map(({ part }) => part);
    return this.#entries
      .flatMap((entry) =>
        "message" in entry
          ? [entry.message]
          : [
              { role: "assistant", content: sorted(entry.assistant) },
              { role: "tool", content: sorted(entry.tool) },
            ],
      )
      .filter(({ content }) => content.length > 0);
  }

  /**
   * @param {Turn} turn
   * @param {number} place
   * @param {any} part
   * @param {Turn} last
   */
  async #addCall({ assistant, tool }, place, part, last) {
    const {
      toolCallId,
      toolName = part.type.slice("tool-".length),
      state,
      approval,
      providerExecuted,
      callProviderMetadata,
    } = part;
    const input = state === "output-error" && typeof part.input !== "object" ? {} : part.input;
    assistant.push({
      place,
      part: defined({
        type: "tool-call",
        toolCallId,
        toolName,
        input,
        providerExecuted,
        providerOptions: callProviderMetadata,
      }),
    });
    if (state === "approval-responded" || (providerExecuted && approval?.approved !== undefined)) {
      const { id: approvalId, approved, reason, signature, inputSchemaInput } = approval;
      assistant.push({
        place,
        part: defined({ type: "tool-approval-request", approvalId, toolCallId, signature, inputSchemaInput }),
      });
      tool.push({
        place: 0,
        part: defined({ type: "tool-approval-response", approvalId, approved, reason, providerExecuted }),
      });
    }
    if (providerExecuted ? state !== "output-available" && state !== "output-error" : state === "approval-responded")
      return;
    const { metadata, arrival = 0 } = this.#results.get(toolCallId) ?? {};
    const output = await outputOf(
      { ...part, output: decode(part.output, metadata?.[typesKey]) },
      this.#tools?.[toolName],
    );
    const result = defined({
      type: "tool-result",
      toolCallId,
      toolName,
      output,
      providerOptions: part.resultProviderMetadata ?? callProviderMetadata,
    });
    const { step, index = 0 } = markOf({ metadata });
    if (!providerExecuted) tool.push({ place: placeOfResult(part, arrival), part: result });
    else if (step === undefined) assistant.push({ place, part: result });
    else this.#provided.push({ step, otherwise: last, place: index, part: result });
  }
}

/**
 * Sorts results as the SDK does. Those without a question come first, in the order of their calls. The run with
 * the answers adds those of the approved calls as they end, and then the denials.
 * @param {any} part
 * @param {number} arrival
 */
function placeOfResult({ approval, toolCallId }, arrival) {
  if (!approval || approval.id === toolCallId) return 0;
  return approval.approved ? 1 + arrival : Number.MAX_SAFE_INTEGER;
}

/**
 * Returns a note for a file without a valid URL. It has failed its own run, and must not fail the later ones.
 * @param {any} part
 */
const readable = (part) =>
  part.type !== "file" || part.providerReference || URL.canParse(part.url) ? part : leftOutNote;

/**
 * Returns what a model gets of a part that is not a call. It gets no sources.
 * @param {any} part
 * @returns {object[]}
 */
function contentOf({
  type,
  text,
  url,
  mediaType,
  filename,
  kind,
  providerReference: reference,
  providerMetadata: providerOptions,
}) {
  if (type === "text" || type === "reasoning") return [defined({ type, text, providerOptions })];
  if (type === "file" || type === "reasoning-file")
    return [
      defined({
        type,
        data: reference ? { type: "reference", reference } : new URL(url),
        mediaType,
        filename,
        providerOptions,
      }),
    ];
  return type === "custom" ? [defined({ type, kind, providerOptions })] : [];
}

/**
 * @param {any} part
 * @param {any} tool
 */
function outputOf({ state, toolCallId, input, output, errorText, approval, providerExecuted }, tool) {
  if (state === "output-denied") return defined({ type: "execution-denied", reason: approval.reason });
  if (state === "output-error") return { type: providerExecuted ? "error-json" : "error-text", value: errorText };
  if (state !== "output-available")
    return { type: "error-text", value: "This call has no result. It may have had an effect." };
  return (
    tool?.toModelOutput?.({ toolCallId, input, output }) ?? {
      type: typeof output === "string" ? "text" : "json",
      value: asJson(output),
    }
  );
}

/**
 * Converts an output as the SDK does. A BigInt would fail each later run of the thread, so it becomes a string.
 * @param {unknown} output
 */
const asJson = (output) =>
  JSON.parse(JSON.stringify(output ?? null, (_, value) => (typeof value === "bigint" ? String(value) : value)));
