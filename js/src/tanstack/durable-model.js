// Wraps an adapter of TanStack AI, so that each call of the model is a step. The first host streams the reply from the
// provider and stores its chunks. A later host gives `chat` the stored chunks.
//
// `chat` is TanStack's agent loop, and a chunk is one of its AG-UI events. `ModelCalls` stores what the adapter sends,
// as the value of the step. `ReplyRecorder` writes what `chat` yields, after its middleware, into the conversation.
import { markOf } from "../conversation/attachment-names.js";
import { callEvents } from "../events.js";
import { digest } from "../platform/digest.js";
import { unlessAborted } from "../platform/timers.js";
import { longText, withTexts } from "../records/text-deduplication.js";
import { iterate } from "../event-sources/source-iteration.js";
import { countsOf } from "../event-sources/token-usage.js";
import { StepFailed } from "../steps/errors.js";
import { callIdCorrector, withNumberedCalls } from "./call-ids.js";
import { ReplyLayout } from "./reply-layout.js";
/** @import { Attempt } from "../types.js" */

/**
 * @typedef {Object} OpenStep a step that stays open while `chat` pulls the chunks of the reply. `end` and `fail` finish
 *   it, and resolve when its record is stored
 * @property {Attempt} attempt
 * @property {(chunks: any[]) => Promise<unknown>} end
 * @property {(error: unknown) => Promise<unknown>} fail
 */

/**
 * Makes each call of a model a step. The result of the step is what the adapter has sent.
 *
 * `chat` asks the adapter for the next chunk only after it has yielded what the last one has caused. So everything that
 * it yields while the adapter is `busy` belongs to this step. It starts tools only after the adapter has ended.
 */
export class ModelCalls {
  #steps;
  /**
   * Set while this host calls the model.
   * @type {ReplyRecorder | undefined}
   */
  #recorder;
  /** Whether `chat` is reading a reply, from the provider or from a stored step. */
  busy = false;
  /** Whether this host has called the model. */
  worked = false;
  /**
   * The ids that new tool calls must not have: those of open calls, and of calls with an interrupt. `chat` names an
   * interrupt after its call, so an old decision would fit a new call with the same id.
   * @type {Set<string>}
   */
  takenIds = new Set();

  /** @param {import("../steps/agent-loop-steps.js").LoopSteps} steps */
  constructor(steps) {
    this.#steps = steps;
  }

  /**
   * Returns an adapter whose calls are steps.
   * @param {any} adapter
   */
  adapter(adapter) {
    const chatStream = (/** @type {any} */ options) => this.#call(adapter, options);
    return new Proxy(adapter, {
      get(_, name) {
        if (name === "chatStream") return chatStream;
        return typeof adapter[name] === "function" ? adapter[name].bind(adapter) : adapter[name];
      },
    });
  }

  /**
   * Stores a chunk that `chat` has yielded, unless an earlier host has done so.
   * @param {any} chunk
   */
  show(chunk) {
    this.#recorder?.add(chunk);
  }

  /**
   * Replaces the adapter's `chatStream`: it yields the stored chunks of a finished step, or else calls the provider.
   * @param {any} adapter
   * @param {any} options
   */
  async *#call(adapter, options) {
    const step = await this.#begin(adapter);
    this.busy = true;
    try {
      // An array is the stored reply of an earlier host.
      yield* Array.isArray(step) ? step.flatMap(splitDeltas) : this.#callProvider(adapter, options, step);
    } finally {
      this.busy = false;
    }
  }

  /**
   * Begins the step of a model call. It returns the stored chunks if an earlier host has finished that step. Otherwise
   * it returns the open step, which the caller must end.
   * @param {any} adapter
   * @returns {Promise<any[] | OpenStep>}
   */
  async #begin(adapter) {
    const { signal } = this.#steps;
    for (;;) {
      signal.throwIfAborted();
      try {
        // A step normally ends when its function returns. Here the reply is read outside that function, by `chat`. So
        // the function returns a promise that stays open, and hands the means to settle it out through `begun`, as an
        // OpenStep. If an earlier host has finished the step, the function is not called, and `begun` gets the chunks.
        return await new Promise((begun, failed) => {
          /** @type {Promise<any[]>} */
          const stored = this.#steps.model(
            (attempt) =>
              new Promise((succeed, fail) => {
                begun({
                  attempt,
                  end(chunks) {
                    // `fitted` replaces long texts with references to the step's events, if the record would be too
                    // large.
                    succeed(attempt.fitted(chunks));
                    return stored;
                  },
                  fail(error) {
                    fail(error);
                    return stored.catch(() => {});
                  },
                });
              }),
            {
              // Code outside the step sees its progress (`streams`), and it advances only while `chat` reads
              // (`pulled`).
              streams: true,
              pulled: true,
              // Restores the texts that `fitted` has replaced.
              recall: withTexts,
              endsWith: signal,
              usageOf: (chunks) => usageOf(adapter, chunks.findLast(isEnd)),
            },
          );
          stored.then(begun, failed);
        });
      } catch (error) {
        // An earlier host has stored this failure, and `chat` then called the model again. Continue with that next
        // step.
        if (!(error instanceof StepFailed)) throw error;
      }
    }
  }

  /**
   * Calls the provider, yields its chunks, and ends the step with them.
   * @param {any} adapter
   * @param {any} options
   * @param {OpenStep} step
   */
  async *#callProvider(adapter, options, { attempt, end, fail }) {
    const recorder = new ReplyRecorder(attempt);
    this.#recorder = recorder;
    this.worked = true;
    attempt.usage = usageOf(adapter);
    // The mark lists the attachments of the prompt. Later runs learn from it which ones the model accepts.
    attempt.mark = await markOf(options.messages, adapter.model);
    /** @type {any[]} */
    const chunks = [];
    /** @type {{ error: unknown, chunk?: any } | undefined} */
    let failure;
    // The suffix for new tool call ids is a short digest, because providers limit the length and characters of an id.
    const correctIds = callIdCorrector(this.takenIds, options.messages, (await digest(attempt.id)).slice(0, 8));
    try {
      if (this.#steps.storesInstructions) await attempt.storeInstructions(options);
      for await (const sent of untilAborted(
        adapter.chatStream({ ...options, messages: withNumberedCalls(options.messages) }),
        attempt.step.signal,
      )) {
        const chunk = await correctIds(sent);
        if (isEnd(chunk) && chunk.usage) attempt.usage = usageOf(adapter, chunk);
        if (chunk.type === "RUN_ERROR") {
          failure = { error: errorOf(chunk), chunk };
          break;
        }
        recordChunk(chunks, chunk);
        yield chunk;
      }
      if (!failure && !chunks.some(isEnd)) {
        // Report the missing end as TanStack's adapters for OpenAI do.
        const error = new Error("the reply of the model ended before it was complete");
        const code = "incomplete-stream";
        failure = {
          error,
          chunk: { type: "RUN_ERROR", runId: options.runId, threadId: options.threadId, message: error.message, code },
        };
      }
    } catch (error) {
      failure = { error };
    } finally {
      // The step must also end if middleware has stopped reading the reply.
      this.#recorder = undefined;
      if (!failure) recorder.end(chunks.findLast(isEnd));
      // The stored value is a list of chunks, so its first chunk carries the mark.
      Object.assign(chunks[0] ?? {}, attempt.mark);
      await (failure ? fail(failure.error) : end(chunks));
    }
    // Pass a failure on as it came: an exception is thrown, and a RUN_ERROR chunk is yielded.
    if (!failure) return;
    if (!failure.chunk) throw failure.error;
    yield failure.chunk; // `chat` can try again now, because the unfinished reply is withdrawn
  }
}

/**
 * Returns the error of a RUN_ERROR. That chunk has no field for the HTTP status. TanStack's adapters have it in the
 * code, at the start of the message, or in the provider's JSON inside the message.
 * @param {any} chunk
 */
export function errorOf(chunk) {
  const { message = chunk.error?.message, code = chunk.error?.code } = chunk;
  const match = /^([45]\d\d)$/.exec(code) ?? /^([45]\d\d) /.exec(message) ?? /"code": ?([45]\d\d)\b/.exec(message);
  const status = match?.[1];
  return Object.assign(new Error(message), { code }, status && { status: Number(status) });
}

/**
 * Yields the chunks of an adapter, and throws as soon as the signal aborts, even if the adapter ignores the signal.
 * @param {AsyncIterable<any> | Iterable<any>} chunks
 * @param {AbortSignal} signal
 */
async function* untilAborted(chunks, signal) {
  const iterator = iterate(chunks);
  try {
    for (;;) {
      const next = await unlessAborted(Promise.resolve(iterator.next()), signal);
      if (next.done) break;
      yield next.value;
    }
  } finally {
    await unlessAborted(Promise.resolve(iterator.return?.()), signal);
  }
}

/** @param {any} chunk */
const isEnd = ({ type }) => type === "RUN_FINISHED" || type === "RUN_ERROR";

/**
 * Returns the model of a call, with the tokens that its end reports.
 * @param {any} adapter
 * @param {any} [end]
 */
function usageOf({ provider, name, model }, end) {
  const counts = countsOf(end?.usage);
  return (counts.length > 0 ? counts : [{}]).map((tokens) => ({ provider: provider ?? name, model, ...tokens }));
}

/**
 * Adds a chunk to the result of a step. Deltas that follow each other become one, with the `lengths` of the parts.
 * @param {any[]} chunks
 * @param {any} sent
 */
function recordChunk(chunks, sent) {
  const { rawEvent: _, ...chunk } = sent;
  const last = chunks.at(-1);
  const continues =
    typeof chunk.delta === "string" &&
    last?.type === chunk.type &&
    /_(CONTENT|ARGS)$/.test(chunk.type) &&
    last.messageId === chunk.messageId &&
    last.toolCallId === chunk.toolCallId;
  if (!continues) {
    chunks.push(chunk);
    return;
  }
  const { lengths = [last.delta.length] } = last;
  lengths.push(chunk.delta.length);
  chunks[chunks.length - 1] = { ...chunk, delta: last.delta + chunk.delta, lengths };
}

/**
 * Splits a stored chunk into its original deltas again, because middleware can depend on where a text was split.
 * @param {any} stored
 * @returns {any[]}
 */
function splitDeltas(stored) {
  // The first chunk also has the fields about the prompt's attachments, which `chat` must not get.
  const { lengths, textOnly: _, attachments: __, promptFor: ___, ...chunk } = stored;
  if (!lengths) return [chunk];
  const chunks = [];
  let start = 0;
  for (const length of lengths) {
    chunks.push({ ...chunk, delta: chunk.delta.slice(start, start + length) });
    start += length;
  }
  return chunks;
}

/** Writes one reply into the conversation: texts and reasoning live, and all other chunks when the step ends. */
class ReplyRecorder {
  #attempt;
  /** The message that gets the tool calls. */
  #parentMessageId;
  /** @type {Map<string, Parameters<typeof callEvents>[0] & { args: string }>} */
  #calls = new Map();
  /**
   * The chunks that are neither text nor tool calls.
   * @type {any[]}
   */
  #otherChunks = [];
  /** The order of reasoning, texts and tool calls, which the transcript does not keep. */
  #layout = new ReplyLayout();
  /**
   * The metadata of the END of each message with text.
   * @type {Map<string, object | undefined>}
   */
  #texts = new Map();

  /** @param {Attempt} attempt */
  constructor(attempt) {
    this.#attempt = attempt;
    this.#parentMessageId = attempt.id;
  }

  /** @param {any} chunk */
  add(chunk) {
    const { type, toolCallId, metadata } = chunk;
    const [, kind, edge] = /^(TEXT|REASONING)_MESSAGE_(START|CONTENT|END)$/.exec(type) ?? [];
    const call = this.#calls.get(toolCallId);
    if (kind) {
      this.#addText(kind, edge, chunk);
    } else if (type === "TOOL_CALL_START") {
      const parentMessageId = chunk.parentMessageId ? this.#uniqueId(chunk.parentMessageId) : this.#parentMessageId;
      // A repeated start of a known call is ignored.
      if (call) return;
      this.#layout.add({ type: "tool-call", of: parentMessageId });
      this.#calls.set(toolCallId, {
        parentMessageId,
        toolCallId,
        toolCallName: chunk.toolCallName,
        args: "",
        metadata,
      });
    } else if (type === "TOOL_CALL_ARGS") {
      if (call) call.args += chunk.delta;
    } else if (type === "TOOL_CALL_END") {
      if (call) call.args = metadata?.tanstack?.args ?? call.args; // the adapter may have corrected them
    } else if (type === "REASONING_ENCRYPTED_VALUE") {
      this.#addSignature(chunk);
    } else if (type !== "REASONING_START" && type !== "REASONING_END") {
      // Other chunks are stored at the end. REASONING_START and REASONING_END are dropped, because they would then come
      // after the reasoning that they should enclose.
      this.#otherChunks.push(chunk);
    }
  }

  /**
   * Streams a chunk of a text or of reasoning to the log.
   * @param {string} kind TEXT or REASONING
   * @param {string} edge START, CONTENT or END
   * @param {any} chunk
   */
  #addText(kind, edge, chunk) {
    const { delta, metadata } = chunk;
    const messageId = this.#uniqueId(chunk.messageId);
    const isText = kind === "TEXT";
    if (isText) this.#parentMessageId = messageId;
    this.#attempt.say(isText ? "TEXT" : "REASONING", messageId, edge === "CONTENT" ? delta : "", metadata);
    if (edge === "END" && metadata) this.#attempt.endWith(messageId, metadata);
    if (!isText) {
      this.#layout.add({ type: "thinking", of: messageId });
      return;
    }
    if (edge === "CONTENT") this.#layout.add({ type: "text", of: messageId, length: delta.length });
    // Record each message that has text, with the metadata of its END. `end` adds the layout to the first of them.
    if (delta || this.#texts.has(messageId)) this.#texts.set(messageId, edge === "END" ? metadata : undefined);
  }

  /**
   * Keeps one copy of a signature. Adapters repeat it, and an append has room for only one large event.
   * @param {any} chunk
   */
  #addSignature(chunk) {
    const { type, subtype, encryptedValue } = chunk;
    const entityId = subtype === "message" ? this.#uniqueId(chunk.entityId) : chunk.entityId;
    this.#otherChunks = this.#otherChunks.filter((other) => other.type !== type || other.entityId !== entityId);
    // A long signature that the metadata of its tool call has already is not stored again.
    const isInCall =
      encryptedValue?.length > longText && this.#calls.get(entityId)?.metadata?.thoughtSignature === encryptedValue;
    if (!isInCall) this.#otherChunks.push({ ...chunk, entityId });
  }

  /**
   * Emits the tool calls and the other chunks, and stores the layout.
   * @param {any} [finished] the last chunk of the adapter
   */
  end(finished) {
    const layout = this.#layout.metadata(finished?.metadata?.tanstack);
    // The first text carries the layout. Without a text, the first call does.
    const [firstText] = this.#texts;
    const [firstCall] = this.#calls.values();
    if (layout && firstText) {
      const [messageId, metadata] = firstText;
      this.#attempt.endWith(messageId, { ...metadata, ...layout });
    } else if (layout && firstCall) {
      firstCall.metadata = { ...firstCall.metadata, ...layout };
    }
    this.#attempt.emit(...[...this.#calls.values()].flatMap(callEvents), ...this.#otherChunks);
  }

  /**
   * Makes a message id unique, by appending the id of the attempt. TanStack reads the beginning of some ids, so that
   * part stays.
   * @param {string} id
   */
  #uniqueId(id) {
    return `${id}-${this.#attempt.id}`;
  }
}
