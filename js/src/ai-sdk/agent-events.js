// The UI message stream of the Vercel AI SDK as AG-UI events.
import { iterate } from "../source.js";

/**
 * agentEvents translates a UI message stream. ai-sdk.d.ts describes it.
 * @param {any} stream
 * @param {string} runId
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* agentEvents(stream, runId) {
  if (typeof runId !== "string" || runId === "") throw new TypeError("agentEvents: give the id of the run. The message ids begin with it");
  const translation = new Translation(runId);
  const chunks = { [Symbol.asyncIterator]: () => /** @type {AsyncIterator<any>} */ (iterate(stream)) };
  for await (const chunk of chunks) {
    yield* translation.of(chunk);
    if (translation.ended) return;
  }
  yield* translation.end();
}

/** The structure of the stream, which says nothing that the events do not say. */
const structure = new Set(["start", "start-step", "finish-step", "finish"]);

/** Translation remembers what is open, because a run cannot end before its messages and calls. */
class Translation {
  #runId;
  #messages = 0;
  /** @type {Map<string, { kind: "TEXT" | "REASONING", messageId: string }>} */
  #parts = new Map();
  /** Calls without all of their input, and whether some of it was sent. @type {Map<string, { sent: boolean, json: boolean }>} */
  #calls = new Map();
  /** @type {Set<string>} */
  #answered = new Set();
  /** @type {Map<string, string>} */
  #approvals = new Map();
  ended = false;

  /** @param {string} runId */
  constructor(runId) {
    this.#runId = runId;
  }

  /**
   * @param {any} chunk
   * @returns {Generator<any, void, void>}
   */
  *of(chunk) {
    const { type, toolCallId } = chunk;
    switch (type) {
      case "text-start":
      case "reasoning-start":
        return yield this.#open(chunk);
      case "text-delta":
      case "reasoning-delta":
        if (!this.#parts.has(keyOf(chunk))) yield this.#open(chunk);
        return yield this.#message(keyOf(chunk), "CONTENT", { delta: chunk.delta });
      case "text-end":
      case "reasoning-end":
        return yield* this.#close(keyOf(chunk));
      case "tool-input-start":
        return yield this.#call(chunk, chunk.inputEncoding !== "text");
      case "tool-input-delta":
        return yield* this.#input(toolCallId, chunk.inputTextDelta);
      case "tool-input-available":
        return yield* this.#whole(chunk);
      case "tool-input-error":
        yield* this.#whole(chunk);
        return yield* this.#result(toolCallId, chunk.errorText);
      case "tool-output-available":
        if (!chunk.preliminary) yield* this.#result(toolCallId, chunk.output);
        return;
      case "tool-output-error":
        return yield* this.#result(toolCallId, chunk.errorText);
      case "tool-output-denied":
        return yield* this.#result(toolCallId, { status: "denied" });
      case "tool-approval-request":
        if (!chunk.isAutomatic) this.#approvals.set(chunk.approvalId, toolCallId);
        return;
      case "tool-approval-response":
        this.#approvals.delete(chunk.approvalId);
        return;
      case "reset-step":
        return yield* this.#closeAll();
      case "abort":
        yield* this.#closeAll();
        yield { type: "RUN_FINISHED", outcome: { type: "cancelled" } };
        this.ended = true;
        return;
      case "error":
        yield { type: "RUN_ERROR", message: chunk.errorText };
        this.ended = true;
        return;
    }
    if (structure.has(type) || chunk.transient) return;
    const { type: name, data, ...rest } = chunk;
    yield { type: "CUSTOM", name, value: name.startsWith("data-") ? (data ?? null) : rest };
  }

  /** end ends the run. If the user must approve a call, the run waits for the answer. */
  *end() {
    const interrupts = [...this.#approvals].map(([id, toolCallId]) => ({ id, reason: "tool_approval", toolCallId }));
    yield { type: "RUN_FINISHED", ...(interrupts.length > 0 && { outcome: { type: "interrupt", interrupts } }) };
  }

  /** @param {any} chunk */
  #open(chunk) {
    const kind = chunk.type.startsWith("text") ? "TEXT" : "REASONING";
    this.#parts.set(keyOf(chunk), { kind, messageId: `${this.#runId}:${++this.#messages}` });
    return this.#message(keyOf(chunk), "START", { role: kind === "TEXT" ? "assistant" : "reasoning" });
  }

  /**
   * @param {string} key
   * @param {"START" | "CONTENT" | "END"} step
   * @param {Record<string, unknown>} [members]
   */
  #message(key, step, members) {
    const { kind, messageId } = /** @type {NonNullable<ReturnType<typeof this.#parts.get>>} */ (this.#parts.get(key));
    return { type: `${kind}_MESSAGE_${step}`, messageId, ...members };
  }

  /** @param {string} key */
  *#close(key) {
    if (!this.#parts.has(key)) return;
    yield this.#message(key, "END");
    this.#parts.delete(key);
  }

  *#closeAll() {
    for (const key of [...this.#parts.keys()]) yield* this.#close(key);
    for (const toolCallId of this.#calls.keys()) yield { type: "TOOL_CALL_END", toolCallId };
    this.#calls.clear();
  }

  /**
   * @param {any} chunk
   * @param {boolean} json whether the pieces of the input add up to JSON
   */
  #call({ toolCallId, toolName }, json) {
    this.#calls.set(toolCallId, { sent: false, json });
    this.#answered.delete(toolCallId);
    return { type: "TOOL_CALL_START", toolCallId, toolCallName: toolName };
  }

  /**
   * @param {string} toolCallId
   * @param {string} delta
   */
  *#input(toolCallId, delta) {
    const call = this.#calls.get(toolCallId);
    if (!call?.json || delta === "") return;
    call.sent = true;
    yield { type: "TOOL_CALL_ARGS", toolCallId, delta };
  }

  /**
   * whole ends the input of a call. Not every provider sends the input in pieces.
   * @param {any} chunk
   */
  *#whole(chunk) {
    const { toolCallId, input } = chunk;
    if (!this.#calls.has(toolCallId)) yield this.#call(chunk, true);
    if (!this.#calls.get(toolCallId)?.sent) yield { type: "TOOL_CALL_ARGS", toolCallId, delta: JSON.stringify(input ?? {}) };
    this.#calls.delete(toolCallId);
    yield { type: "TOOL_CALL_END", toolCallId };
  }

  /**
   * A call has one result. The SDK may report an error twice.
   * @param {string} toolCallId
   * @param {unknown} output
   */
  *#result(toolCallId, output) {
    if (this.#answered.has(toolCallId)) return;
    this.#answered.add(toolCallId);
    const content = typeof output === "string" ? output : JSON.stringify(output ?? null);
    yield { type: "TOOL_CALL_RESULT", messageId: `${toolCallId}:result`, toolCallId, role: "tool", content };
  }
}

/** @param {{ type: string, id: string }} chunk */
const keyOf = ({ type, id }) => `${type.split("-")[0]} ${id}`;
