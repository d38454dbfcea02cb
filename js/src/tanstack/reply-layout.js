// A reply of a model can mix reasoning, texts and tool calls in any order, but the transcript does not keep that order.
// So an unusual order is stored in the metadata of the reply, as its layout. Later runs use the layout to give the
// model the same messages that TanStack AI's function `chat` made of the reply.
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} Block one stretch of a reply. A layout is a list of blocks
 * @property {"thinking" | "text" | "tool-call"} type "thinking" is TanStack's word for reasoning
 * @property {string} of the id of the transcript's message that has its content
 * @property {number} [length] for a text: how many characters of that message it covers
 */

/** The metadata field with the layout. It is on the first text of a reply, or else on its first call. */
const layoutField = "runlog.answer";

const usualOrder = ["thinking", "text", "tool-call"];

/** Records the order of a reply's blocks. */
export class ReplyLayout {
  /** @type {Block[]} */
  #blocks = [];

  /** @param {Block} block */
  add(block) {
    const last = this.#blocks.at(-1);
    const { type, of, length } = block;
    if (length === 0) return;
    // Each reasoning message gets one block, however many chunks it has.
    const isKnownThinking = type === "thinking" && this.#blocks.some((known) => known.of === of && known.type === type);
    if (isKnownThinking) return;
    // A text that continues the last block only makes it longer.
    if (length && last?.length && last.of === of) last.length += length;
    else this.#blocks.push(block);
  }

  /**
   * Returns the metadata with the layout, or nothing if the transcript is enough.
   * @param {Json | undefined} tanstack what the adapter says at the end of the reply, such as the ids and phases of
   *   its texts
   */
  metadata(tanstack) {
    const blocks = this.#blocks;
    const messageIds = new Set(blocks.filter(({ type }) => type !== "thinking").map(({ of }) => of));
    // The transcript is enough if the texts and calls are in one message, and the blocks come in the usual order.
    const isUsual =
      messageIds.size < 2 &&
      // No block may rank lower than the one before it. For the first block, that rank is -1.
      blocks.every(({ type }, i) => usualOrder.indexOf(type) >= usualOrder.indexOf(blocks[i - 1]?.type));
    if (isUsual && !tanstack) return undefined;
    return { [layoutField]: { blocks: isUsual ? undefined : blocks, tanstack } };
  }
}

/**
 * Returns the messages of a conversation, with each reply that has a layout rebuilt in its original order.
 * @param {Json[]} messages
 */
export function applyLayouts(messages) {
  const byId = new Map(messages.map((message) => [message.id, message]));
  /**
   * The messages that replace a message. An empty list removes it.
   * @type {Map<Json | undefined, Json[]>}
   */
  const replaced = new Map();
  for (const message of messages) {
    if (message.role !== "assistant" || message.parts) continue; // a UI message keeps the order in its `parts`
    const layout = message.metadata?.[layoutField] ?? message.toolCalls?.[0]?.metadata?.[layoutField];
    if (!layout) continue;
    const head = {
      ...message,
      metadata: { ...message.metadata, tanstack: { ...message.metadata?.tanstack, ...layout.tanstack } },
    };
    if (!layoutFits(layout.blocks, message, byId)) {
      // The layout has no blocks, or they no longer fit. Keep the order, and add only the adapter's metadata.
      replaced.set(message, [head]);
      continue;
    }
    // Remove all messages of the reply, and put the rebuilt ones where the first of them was.
    for (const { of } of layout.blocks) replaced.set(byId.get(of), []);
    replaced.set(byId.get(layout.blocks[0].of), segmentsOf(head, layout.blocks, byId));
  }
  return messages.flatMap((message) => replaced.get(message) ?? message);
}

/**
 * Reports whether the blocks of a layout still cover their messages exactly. A frontend or a host can have changed
 * the messages.
 * @param {Block[]} blocks
 * @param {Json} owner the message that carries the layout
 * @param {Map<string, Json>} byId
 */
function layoutFits(blocks, owner, byId) {
  if (!Array.isArray(blocks) || !blocks.every((block) => usualOrder.includes(block?.type))) return false;
  if (!blocks.some(({ of }) => of === owner.id)) return false;
  return blocks.every(({ type, of }) => {
    const { role, content, toolCalls } = byId.get(of) ?? {};
    if (type === "thinking") return role === "reasoning";
    if (role !== "assistant") return false;
    const ofMessage = blocks.filter((block) => block.of === of);
    const textLength = ofMessage.reduce((sum, { length = 0 }) => sum + length, 0);
    const callCount = ofMessage.filter((block) => block.type === "tool-call").length;
    return textLength === (content?.length ?? 0) && callCount === (toolCalls?.length ?? 0);
  });
}

/**
 * Rebuilds the messages that `chat` made of a reply. Usually that is its reasoning, and then one assistant message. But
 * reasoning after a tool that the provider has run begins another such pair, a segment.
 * @param {Json} head the message that carries the layout. Each segment copies its other fields
 * @param {Block[]} blocks
 * @param {Map<string, Json>} byId
 */
function segmentsOf(head, blocks, byId) {
  // The text and the calls of each message that no block has used yet.
  const unusedById = new Map(
    blocks.map(({ of }) => [of, { text: byId.get(of)?.content ?? "", calls: [...(byId.get(of)?.toolCalls ?? [])] }]),
  );
  let segment = new Segment();
  const segments = [segment];
  for (const { type, of, length } of blocks) {
    const unused = /** @type {Json} */ (unusedById.get(of));
    if (type === "text") {
      segment.addText(unused.text.slice(0, length), length);
      unused.text = unused.text.slice(length);
    } else if (type === "tool-call") {
      segment.addCall(unused.calls.shift());
    } else if (unused.text || byId.get(of)?.encryptedValue) {
      // The block is reasoning. Reasoning with neither a text nor a signature is left out.
      if (segment.hasProviderCall) {
        segment = new Segment();
        segments.push(segment);
      }
      segment.addReasoning(byId.get(of));
    }
  }
  return segments.flatMap((segment, i) => segment.toMessages(head, i > 0 ? `${head.id}-segment-${i}` : head.id));
}

/** Collects one assistant message, with the reasoning messages before it. */
class Segment {
  /** @type {any[]} */
  #reasoning = [];
  /** @type {string | null} */
  #content = null;
  /** @type {Json[] | undefined} */
  #toolCalls;
  /**
   * TanStack's own field for the order of the reasoning, texts and tool calls in one message.
   * @type {Json[]}
   */
  #blockOrder = [];

  get hasProviderCall() {
    return this.#toolCalls?.some((call) => call.metadata?.providerExecuted);
  }

  /**
   * @param {string} text
   * @param {number | undefined} length as the layout has it
   */
  addText(text, length) {
    this.#content = (this.#content ?? "") + text;
    const last = this.#blockOrder.at(-1);
    if (last?.type === "text") last.length += length;
    else this.#blockOrder.push({ type: "text", length });
  }

  /** @param {Json} call */
  addCall(call) {
    this.#blockOrder.push({ type: "tool-call", id: call.id });
    this.#toolCalls ??= [];
    this.#toolCalls.push(call);
  }

  /** @param {Json | undefined} message */
  addReasoning(message) {
    this.#blockOrder.push({ type: "thinking", index: this.#reasoning.length });
    this.#reasoning.push(message);
  }

  /**
   * @param {Json} head has the other fields of the assistant message
   * @param {string} id
   * @returns {Json[]}
   */
  toMessages(head, id) {
    const message = { ...head, content: this.#content, toolCalls: this.#toolCalls, blockOrder: this.#blockOrder, id };
    return [...this.#reasoning, message];
  }
}
