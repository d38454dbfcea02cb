// Records the reply of one model call of the AI SDK. Readers of the run get it as events. A later host gets it from the
// step record, as the stream parts that the provider has sent.
//
// AG-UI has no fields for some details of the SDK's parts, such as their order and provider metadata. Events carry
// those in `metadata["ai-sdk"]` (event-metadata.js).
import { mayRunMark } from "../../conversation/cut-off-calls.js";
import { callEvents, resultEvent } from "../../events.js";
import { toBase64 } from "../../value-codec.js";
import { alwaysNeedsApproval } from "./approval-guards.js";
import { isCutOff } from "./cut-off-reply-check.js";
import { FinishedProviderCalls } from "./finished-provider-calls.js";
import { asSdkMetadata } from "../messages/event-metadata.js";
import { outputMetadata } from "../messages/tool-result-metadata.js";
/** @import { Attempt, Kind } from "../../types.js" */
/** @import { SdkFields } from "../messages/event-metadata.js" */

/**
 * @typedef {Object} Recorded the value of the step of a model call
 * @property {any[]} parts the stream parts, with joined deltas. A file or a tool result can be large, so it is not
 *   stored twice. Its part has only the format ("text", "json", "url" or "data") instead of the content, and in `event`
 *   the index of the step's event that has the content
 * @property {Record<string, { parentMessageId: string, metadata: any }>} calls each tool call's message and metadata,
 *   by id
 */

/**
 * Turns the parts of one model call into events, and into the value of its step. Each part goes three ways: into events
 * for readers, into `#parts` for a later host, and back to the SDK as the result of `add`. For example:
 *
 *   from the provider       events                       #parts                      to the SDK
 *   text deltas "a", "b"    two pieces, streamed now     one delta "ab"              unchanged
 *   two calls with id c     calls c and c-2, buffered    calls c and c-2             calls c and c-2
 *   a result for c          result of c-2, buffered      its format and its `event`  result of c-2
 */
export class ReplyRecorder {
  #attempt;
  #loop;
  #provider;
  #providerCalls;
  /** @type {any[]} */
  #parts = [];
  /** @type {Map<string, Recorded["calls"][string]>} */
  #calls = new Map();
  /**
   * Maps the id that the model has given a tool call to its unique id in the log. The newest call wins.
   * @type {Map<string, string>}
   */
  #callIds = new Map();
  /**
   * Texts and reasoning, by kind and id.
   * @type {Map<string, { messageId: string, sdkFields: SdkFields }>}
   */
  #textsById = new Map();
  /** The position of the next part in the reply. */
  #nextIndex = 0;
  /** The message that the next call belongs to. */
  #parentMessageId;

  /**
   * @param {Attempt} attempt of the step. Its `say` streams text at once, and its `emit` buffers events until the step
   *   record is stored
   * @param {Pick<import("./agent-loop.js").AgentLoop, "tools" | "takenIds" | "toolApproval">} loop
   * @param {string} provider
   */
  constructor(attempt, loop, provider) {
    this.#attempt = attempt;
    this.#loop = loop;
    this.#provider = provider;
    this.#parentMessageId = attempt.id;
    this.#providerCalls = new FinishedProviderCalls(provider);
    attempt.finishedProviderCalls = () => this.#providerCalls.events();
  }

  /**
   * Records the next part. It returns the part that the SDK must get for it.
   * @param {any} part
   */
  add(part) {
    this.#providerCalls.inspect(part);
    switch (part.type) {
      case "text-start":
      case "text-delta":
      case "text-end":
        return this.#addText("TEXT", part);
      case "reasoning-start":
      case "reasoning-delta":
      case "reasoning-end":
        return this.#addText("REASONING", part);
      case "tool-call":
        return this.#record(this.#addCall(part));
      case "tool-result":
        return this.#addResult({ ...part, toolCallId: this.#callIds.get(part.toolCallId) ?? part.toolCallId });
      case "source":
      case "custom":
      case "file":
      case "reasoning-file":
        return this.#addActivity(part);
      // These parts are only for the live SDK.
      case "tool-input-start":
      case "tool-input-delta":
      case "tool-input-end":
      case "raw":
      case "ping":
        return part;
      default:
        return this.#record(part);
    }
  }

  /**
   * Returns the value of the step. It throws if the stream has broken off.
   * @returns {Recorded}
   */
  end() {
    const finish = this.#parts.findLast(({ type }) => type === "finish");
    if (!finish || isCutOff(finish, this.#provider))
      throw new Error("the reply of the model ended before it was complete");
    return { parts: this.#parts, calls: Object.fromEntries(this.#calls) };
  }

  /** @param {any} part */
  #record(part) {
    this.#parts.push({ ...part });
    return part;
  }

  /**
   * Returns the SDK fields of the next part: the attempt that has produced it (`step`), and its position in the reply.
   * @param {SdkFields} [more]
   */
  #nextSdkFields(more) {
    return { step: this.#attempt.id, index: this.#nextIndex++, ...more };
  }

  /**
   * @param {Kind} kind
   * @param {any} part a piece of a text or of reasoning
   */
  #addText(kind, part) {
    this.#streamPiece(kind, part);
    this.#recordPiece(part);
    return part;
  }

  /**
   * @param {Kind} kind
   * @param {any} part
   */
  #streamPiece(kind, part) {
    const { delta = "", providerMetadata, citations } = part;
    const { messageId, sdkFields } = this.#messageFor(kind, part);
    // Even an empty piece counts if it has metadata, because reasoning can consist of its signature only.
    if (delta !== "" || providerMetadata) {
      this.#attempt.say(kind, messageId, delta, asSdkMetadata({ step: sdkFields.step, index: sdkFields.index }));
      if (kind === "TEXT") this.#parentMessageId = messageId;
    }
    // Metadata can come with any piece. It is collected in the SDK fields, which the END event of the message carries.
    if (providerMetadata || citations) {
      Object.assign(sdkFields, providerMetadata && { providerMetadata }, citations && { citations });
      this.#attempt.endWith(messageId, asSdkMetadata(sdkFields));
    }
  }

  /**
   * Returns the AG-UI message that a piece continues or begins.
   * @param {Kind} kind
   * @param {any} part
   */
  #messageFor(kind, { type, id }) {
    let message = this.#textsById.get(`${kind} ${id}`);
    if (!message || type.endsWith("-start")) {
      message = { messageId: `${this.#attempt.id}-${this.#nextIndex}`, sdkFields: this.#nextSdkFields() };
      this.#textsById.set(`${kind} ${id}`, message);
    }
    return message;
  }

  /**
   * Adds a piece to the record, and joins consecutive deltas.
   * @param {any} part
   */
  #recordPiece(part) {
    const { type, id, delta = "", providerMetadata } = part;
    const last = this.#parts.at(-1);
    const continuesLast = type.endsWith("-delta") && last?.type === type && last.id === id;
    if (continuesLast) Object.assign(last, { delta: last.delta + delta }, providerMetadata && { providerMetadata });
    else this.#record(part);
  }

  /**
   * Records a tool call.
   * @param {any} part
   */
  #addCall(part) {
    const { toolName, input, providerMetadata, providerExecuted } = part;
    const tool = this.#loop.tools?.[toolName];
    const { type, title, metadata: toolMetadata } = tool ?? {};
    // A "dynamic" tool is one whose types the SDK does not know in advance. It counts an unknown tool as dynamic, too.
    const isUnknownTool = !providerExecuted && !tool;
    const dynamic = part.dynamic || type === "dynamic" || isUnknownTool || undefined;
    const toolCallId = this.#unusedId(part.toolCallId || "call");
    this.#callIds.set(part.toolCallId, toolCallId);
    const sdkFields = this.#nextSdkFields({ providerMetadata, providerExecuted, dynamic, title, toolMetadata });
    const location = {
      parentMessageId: this.#parentMessageId,
      metadata: { ...asSdkMetadata(sdkFields), ...mayRunMark(alwaysNeedsApproval(toolName, this.#loop)) },
    };
    this.#calls.set(toolCallId, location);
    // A blank input is passed as "", which `callEvents` stores as `{}`.
    const events = callEvents({ ...location, toolCallId, toolCallName: toolName, args: input.trim() && input });
    this.#attempt.emit(...events);
    if (providerExecuted) this.#providerCalls.addCall(events);
    return { ...part, toolCallId };
  }

  /**
   * Some providers give several open calls the same id, or none. The log and the steps need unique ids, so such a call
   * gets a numbered one.
   * @param {string} baseId
   */
  #unusedId(baseId) {
    let id = baseId;
    for (let n = 2; this.#calls.has(id) || this.#loop.takenIds.has(id); n++) id = `${baseId}-${n}`;
    return id;
  }

  /**
   * Records the result of a tool that the provider has run.
   * @param {any} part
   */
  #addResult(part) {
    const { toolCallId, result, isError, preliminary, providerMetadata } = part;
    if (preliminary) return part;
    const metadata = {
      ...(isError && { failed: true }),
      ...outputMetadata(result),
      ...asSdkMetadata(this.#nextSdkFields({ providerMetadata })),
    };
    const format = typeof result === "string" ? "text" : "json";
    const indexOfNextEvent = this.#attempt.emitted;
    this.#record({ ...part, result: format, event: indexOfNextEvent });
    const event = resultEvent(toolCallId, result, metadata);
    this.#attempt.emit(event);
    this.#providerCalls.addResult(event);
    return part;
  }

  /**
   * A part that AG-UI has no event for becomes an activity. Its content is the part of the UI message.
   * @param {any} part
   */
  #addActivity(part) {
    const { sourceType, id, data, ...content } = part;
    if (part.type === "source") Object.assign(content, { type: `source-${sourceType}`, sourceId: id });
    if (data) content.url = urlOf(part);
    const indexOfNextEvent = this.#attempt.emitted;
    this.#record(data ? { ...part, data: data.type, event: indexOfNextEvent } : part);
    const messageId = `${this.#attempt.id}-${this.#nextIndex}`;
    this.#attempt.emit({
      type: "ACTIVITY_SNAPSHOT",
      messageId,
      activityType: content.type,
      content,
      metadata: asSdkMetadata(this.#nextSdkFields()),
    });
    return part;
  }
}

/**
 * Returns the data of a file as a URL. Before version 4 of the SDK's model interface, the bytes are directly in `data`.
 * @param {any} file
 */
function urlOf({ mediaType, data }) {
  if (data.url) return String(data.url);
  const bytes = data.data ?? data;
  return `data:${mediaType};base64,${typeof bytes === "string" ? bytes : toBase64(bytes)}`;
}
