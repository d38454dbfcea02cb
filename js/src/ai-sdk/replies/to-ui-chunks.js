// Translates the AG-UI events of a run into the chunks of a UI message stream, which `useChat` reads.
//
// In this file, a "step" is the SDK's word for the parts of one model call, and not a step of runlog. A "withdrawal" is
// an END event that takes a text or a call back, for example because its host has died in the middle of it.
//
// Two properties of the SDK shape the code. It runs the frontend's tools (`onToolCall`) for each `tool-input-available`
// chunk, so a call must get that chunk only once. And it can remove parts only with `reset-step`, which removes the
// whole last step. So the chunks of that step are kept, to send them again after a withdrawal.
import { findCall } from "../../conversation/tool-call-ids.js";
import { isWithdrawal } from "../../events.js";
import { tryParseJson } from "../../json.js";
import { sdkFieldsOf } from "../messages/event-metadata.js";
import { errorChunk } from "./hidden-parts.js";
import { beginsStep } from "../messages/to-ui-messages.js";
import { resultState } from "../messages/tool-result-metadata.js";
import { isPart } from "../messages/ui-message-parts.js";

/**
 * Translates the events of one run. A text streams piece by piece. A tool call is collected in `#openCalls`, is sent
 * at its END event, and is then in `#callIds`, where its result finds it.
 *
 * `#step.chunks` has copies of the chunks since the last `start-step`. For example, a model call has the texts A and
 * B, and B is withdrawn:
 *
 *   START, CONTENT and END of A   start-step, text-start A, text-delta A, text-end A
 *   START of B                    text-start B
 *   withdrawal of B               reset-step, text-start A, text-delta A, text-end A
 */
export class ChunkTranslator {
  /**
   * The ids of the calls that the frontend has in this reply.
   * @type {string[]}
   */
  #callIds;
  /**
   * The calls that have not ended.
   * @type {Map<string, { start: any, args: string }>}
   */
  #openCalls = new Map();
  /**
   * The texts and the reasoning that have not ended.
   * @type {Set<string>}
   */
  #openMessageIds = new Set();
  /**
   * The last step of the frontend's message. `reset-step` removes all of its chunks.
   * @type {{ id?: string, hasCalls: boolean, chunks: any[] } | undefined}
   */
  #step;

  /** @param {any[]} parts what the reply has already */
  constructor(parts) {
    this.#callIds = parts.flatMap(({ toolCallId }) => toolCallId ?? []);
  }

  /**
   * Yields the chunks for one event.
   * @param {any} event
   * @returns {Generator<any, void, void>}
   */
  *of(event) {
    const { type, toolCallId } = event;
    const call = this.#openCalls.get(toolCallId);
    const [, kind, edge] = /^(TEXT|REASONING)_MESSAGE_(START|CONTENT|END)$/.exec(type) ?? [];
    if (kind) return yield* this.#message(kind.toLowerCase(), edge, event);
    switch (type) {
      case "TOOL_CALL_START":
        this.#openCalls.set(toolCallId, { start: event, args: "" });
        return;
      case "TOOL_CALL_ARGS":
        if (call) call.args += event.delta;
        return;
      case "TOOL_CALL_END":
        return yield* this.#endCall(event);
      case "TOOL_CALL_RESULT":
        return yield* this.#result(event);
      case "ACTIVITY_SNAPSHOT":
        // Some activities hold a part of a UI message, such as a file or a source. The others are not shown.
        if (isPart(event)) yield* this.#newPart(event, event.content);
        return;
      case "CUSTOM":
        if (event.name?.startsWith("data-")) yield { type: event.name, data: event.value, transient: true };
        return;
      case "RUN_ERROR":
        return yield errorChunk(event);
      case "RUN_FINISHED":
        return yield* this.#finish(event);
    }
  }

  /**
   * Yields the chunks for an event of a text or of reasoning.
   * @param {string} kind "text" or "reasoning"
   * @param {string} edge "START", "CONTENT" or "END"
   * @param {any} event
   */
  *#message(kind, edge, event) {
    const id = event.messageId;
    if (edge === "START") {
      // A text with another role, such as a user message, is not part of the reply.
      if (kind === "text" && (event.role ?? "assistant") !== "assistant") return;
      yield* this.#newPart(event, { type: `${kind}-start`, id });
      this.#openMessageIds.add(id);
    } else if (edge === "CONTENT") {
      if (this.#openMessageIds.has(id)) yield this.#addToStep({ type: `${kind}-delta`, id, delta: event.delta });
    } else if (this.#openMessageIds.delete(id)) {
      const { providerMetadata, citations } = sdkFieldsOf(event);
      if (isWithdrawal(event)) yield* this.#withdraw("id", id);
      else yield this.#addToStep({ type: `${kind}-end`, id, providerMetadata, citations });
    }
  }

  /**
   * Removes a part. The SDK can only remove a whole step, so the rest of the step follows again.
   * @param {"id" | "toolCallId"} idField
   * @param {string} id
   */
  *#withdraw(idField, id) {
    if (!this.#step?.chunks.some((chunk) => chunk[idField] === id)) return;
    this.#step.chunks = this.#step.chunks.filter((chunk) => chunk[idField] !== id);
    this.#step.hasCalls = this.#step.chunks.some((chunk) => chunk.toolCallId !== undefined);
    if (idField === "toolCallId") this.#callIds.splice(this.#callIds.lastIndexOf(id), 1);
    yield* [{ type: "reset-step" }, ...this.#step.chunks];
  }

  /**
   * Yields a tool call when its arguments are complete.
   * @param {any} end
   */
  *#endCall(end) {
    const { toolCallId } = end;
    const call = this.#openCalls.get(toolCallId);
    this.#openCalls.delete(toolCallId);
    // The log starts a call again when an approver has edited its input.
    if (sdkFieldsOf(call?.start).edited) return yield* this.#edit(call?.start, call?.args);
    // A call that starts again with the input that its schema has parsed is skipped: `onToolCall` must not get it
    // twice.
    if (!call || sdkFieldsOf(call.start).parsed) return;
    if (isWithdrawal(end)) return yield* this.#withdraw("toolCallId", toolCallId);
    const {
      providerMetadata,
      providerExecuted = call.start.metadata?.providerTool,
      dynamic,
      title,
      toolMetadata,
    } = { ...sdkFieldsOf(call.start), ...sdkFieldsOf(end) };
    const input = tryParseJson(call.args || "{}");
    // Arguments that are not JSON must not reach `onToolCall`. A repair or an error follows.
    const type = input === undefined ? "tool-input-start" : "tool-input-available";
    this.#callIds.push(toolCallId);
    yield* this.#newPart(call.start, {
      type,
      toolCallId,
      toolName: call.start.toolCallName,
      input,
      providerMetadata,
      providerExecuted,
      dynamic,
      title,
      toolMetadata,
    });
  }

  /**
   * Gives a call of the frontend the input of its approver. `tool-input-available` would call `onToolCall` again.
   * @param {any} start
   * @param {string | undefined} inputTextDelta
   */
  *#edit(start, inputTextDelta) {
    const toolCallId = findCall(this.#callIds, start.toolCallId);
    if (toolCallId === undefined) return; // the call is in an earlier reply
    yield { type: "tool-input-start", toolCallId, toolName: start.toolCallName, dynamic: sdkFieldsOf(start).dynamic };
    yield { type: "tool-input-delta", toolCallId, inputTextDelta };
  }

  /** @param {any} event */
  *#result(event) {
    // `findCall` also matches an id to which a transcript has added a suffix, such as `--2`.
    const toolCallId = findCall(this.#callIds, event.toolCallId);
    if (toolCallId === undefined) return; // the call is in an earlier reply
    const { state, ...outcome } = resultState(event);
    const chunk = {
      type: `tool-${state}`,
      toolCallId,
      ...outcome,
      providerMetadata: sdkFieldsOf(event).providerMetadata,
    };
    const isInLastStep = this.#step?.chunks.some((shown) => shown.toolCallId === toolCallId);
    // A result is kept only with its call, so that it is sent again after a `reset-step`.
    yield isInLastStep ? this.#addToStep(chunk) : chunk;
  }

  /** @param {any} event */
  *#finish({ outcome, metadata }) {
    for (const interrupt of outcome?.interrupts ?? []) {
      const toolCallId = interrupt.toolCallId && findCall(this.#callIds, interrupt.toolCallId);
      if (toolCallId)
        yield {
          type: "tool-approval-request",
          approvalId: interrupt.id,
          toolCallId,
          reason: interrupt.message,
          signature: sdkFieldsOf(interrupt).signature,
        };
    }
    // A cancelled run ends as "interrupted". With any other reason, `sendAutomaticallyWhen` could start it again.
    yield { type: "finish", finishReason: outcome?.type === "cancelled" ? "interrupted" : metadata?.finishReason };
  }

  /**
   * Yields a chunk that adds a part. A `start-step` precedes it if it is the first part, or if it belongs to a new
   * model call. But the part stays in the last step in three cases:
   *   - That step is empty, because its parts were withdrawn.
   *   - A text or reasoning is still open. Its withdrawal may follow, and only the last step can lose parts.
   *   - The chunk starts a message of that step again, which is how the withdrawal of an ended message begins.
   * @param {any} event
   * @param {any} chunk
   */
  *#newPart(event, chunk) {
    const { step: modelCallId } = sdkFieldsOf(event);
    const isCall = chunk.toolCallId !== undefined;
    const staysInStep =
      this.#openMessageIds.size > 0 ||
      this.#step?.chunks.some((shown) => shown.id !== undefined && shown.id === chunk.id);
    if (!this.#step || (this.#step.chunks.length > 0 && !staysInStep && beginsStep(this.#step, modelCallId, isCall))) {
      this.#step = { hasCalls: false, chunks: [] };
      yield { type: "start-step" };
    }
    this.#step.id = modelCallId;
    this.#step.hasCalls ||= isCall;
    yield this.#addToStep(chunk);
  }

  /**
   * Adds a chunk to the last step, and returns it.
   * @param {any} chunk
   */
  #addToStep(chunk) {
    this.#step?.chunks.push(chunk);
    return chunk;
  }
}
