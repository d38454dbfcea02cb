// Wraps an adapter of TanStack AI, so that each call of the model is a step. The first host streams the reply from the
// provider and stores its chunks. A later host gives `chat` the stored chunks.
//
// `chat` is TanStack's agent loop, and a chunk is one of its AG-UI events. A reply is stored in two forms. The value of
// the step is what the adapter sends. The conversation gets what `chat` yields after its middleware.
import { attachmentFieldsOf } from "../conversation/prompt-attachment-hashes.js";
import { digest } from "../platform/digest.js";
import { errorOf, failureIfIncomplete, isEnd, untilAborted, withMethods } from "./adapter-stream.js";
import { metered } from "./counted-adapter.js";
import { withCutOffResults, withMayRunMark } from "./cut-off-results.js";
import { withEarlyEndings } from "./early-endings.js";
import { beginModelStep } from "./open-model-step.js";
import { callIdCorrector, withNumberedCalls } from "./provider-call-ids.js";
import { ReplyRecorder } from "./reply-recorder.js";
import { recordChunk, splitDeltas } from "./delta-merging.js";
/** @import { AgentLoopSteps } from "../steps/agent-loop-steps.js" */
/** @import { OpenStep } from "./open-model-step.js" */

/**
 * Makes each call of a model a step. The result of the step is what the adapter has sent.
 *
 * `chat` asks the adapter for the next chunk only after it has yielded what the last one has caused. So everything that
 * it yields while `isReadingReply` is set belongs to this step. It starts tools only after the adapter has ended.
 */
export class DurableModel {
  #steps;
  /**
   * Writes the reply into the conversation. It is set while this host calls the model.
   * @type {ReplyRecorder | undefined}
   */
  #recorder;
  /** Whether `chat` is reading a reply, from the provider or from a stored step. */
  isReadingReply = false;
  /** Whether this host has called the model. From then on, invoke-state.js no longer treats the loop as a replay. */
  hasRun = false;
  /**
   * The ids that new tool calls must not have: those of open calls, and of calls with an interrupt. `chat` names an
   * interrupt after its call, so an old decision would fit a new call with the same id. invoke.js sets this.
   * @type {Set<string>}
   */
  takenIds = new Set();
  #begunIds;

  /**
   * @param {AgentLoopSteps} steps
   * @param {Set<string>} begunIds see `ToolResults`
   */
  constructor(steps, begunIds) {
    this.#begunIds = begunIds;
    this.#steps = steps;
  }

  /**
   * Returns an adapter whose calls are steps.
   * @param {any} adapter
   */
  adapter(adapter) {
    return withMethods(adapter, { chatStream: (/** @type {any} */ options) => this.#call(adapter, options) });
  }

  /**
   * Stores a chunk that `chat` has yielded, unless an earlier host has done so.
   * @param {any} chunk
   */
  record(chunk) {
    this.#recorder?.add(chunk);
  }

  /**
   * Replaces the adapter's `chatStream`: it yields the stored chunks of a finished step, or else calls the provider.
   * @param {any} adapter
   * @param {any} options
   */
  async *#call(adapter, options) {
    const storedOrOpen = await beginModelStep(this.#steps, adapter);
    this.isReadingReply = true;
    try {
      // The deltas of stored chunks were merged to save space.
      if (Array.isArray(storedOrOpen)) yield* storedOrOpen.flatMap(splitDeltas);
      else yield* this.#callProvider(adapter, options, storedOrOpen);
    } finally {
      this.isReadingReply = false;
    }
  }

  /**
   * Calls the provider, yields its chunks, and ends the step with them.
   * @param {any} adapter
   * @param {any} options
   * @param {OpenStep} step
   */
  async *#callProvider(adapter, options, step) {
    const { attempt } = step;
    const recorder = new ReplyRecorder(attempt);
    this.#recorder = recorder;
    this.hasRun = true;
    // These fields name the attachments of the prompt. From them, later runs learn which ones the model accepts.
    attempt.mark = await attachmentFieldsOf(options.messages, adapter.model);
    /** @type {any[]} */
    const chunks = [];
    /** @type {import("./adapter-stream.js").Failure | undefined} */
    let failure;
    // The suffix for new tool call ids is a short digest, because providers limit the length and characters of an id.
    const correctIds = callIdCorrector(this.takenIds, options.messages, (await digest(attempt.id)).slice(0, 8));
    try {
      if (this.#steps.storesInstructions) await attempt.storeInstructions(options);
      // Tool call ids can repeat in a conversation. `withNumberedCalls` makes them unique for the provider.
      const messages = withNumberedCalls(withCutOffResults(options.messages, this.#begunIds));
      const send = () =>
        withEarlyEndings(untilAborted(adapter.chatStream({ ...options, messages }), attempt.step.signal), options);
      for await (const sent of metered(attempt.usage, adapter, options, send)) {
        const chunk = withMayRunMark(await correctIds(sent), options.tools);
        if (chunk.type === "RUN_ERROR") {
          failure = { error: errorOf(chunk), chunk };
          break;
        }
        // Add the chunk to `chunks`, the value of the step. The conversation gets its chunks through `record`.
        recordChunk(chunks, chunk);
        yield chunk;
      }
      failure ??= failureIfIncomplete(chunks, options);
    } catch (error) {
      failure = { error };
    } finally {
      // The step must also end if middleware has stopped reading the reply.
      this.#recorder = undefined;
      await endStep(step, recorder, chunks, failure);
    }
    // Pass a failure on as it came: an exception is thrown, and a RUN_ERROR chunk is yielded.
    if (!failure) return;
    if (!failure.chunk) throw failure.error;
    yield failure.chunk; // `chat` can try again now, because the unfinished reply is withdrawn
  }
}

/**
 * Ends the step of a model call with its chunks or its failure. It resolves when the record is stored.
 * @param {OpenStep} step
 * @param {ReplyRecorder} recorder
 * @param {any[]} chunks
 * @param {{ error: unknown } | undefined} failure
 */
function endStep({ attempt, end, fail }, recorder, chunks, failure) {
  if (!failure) recorder.end(chunks.findLast(isEnd));
  // The stored value is a list of chunks, so the fields about the attachments go into the first one.
  Object.assign(chunks[0] ?? {}, attempt.mark);
  return failure ? fail(failure.error) : end(chunks);
}
