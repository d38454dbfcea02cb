// Wraps a language model of the AI SDK, so that each of its calls is a step. The first host streams the reply from the
// provider and stores it. A later host gives the SDK the stored reply.
//
// The SDK gets texts live, as stream parts. But it starts a tool as soon as it gets the tool call, and a tool must not
// run for a reply that a crash could still lose. So tool calls are buffered until the step record is stored.
import { attachmentFieldsOf } from "../../conversation/prompt-attachment-hashes.js";
import { unlessAborted } from "../../platform/timers.js";
import { StepFailed, thrownIn } from "../../steps/errors.js";
import { hookedCallOfCaller } from "../../usage/ai-sdk-hook.js";
import { AiSdkReport, statusOf } from "../../usage/ai-sdk-report.js";
import { finishAfterError } from "./finish-after-error.js";
import { ModelReplyStream } from "./model-reply-stream.js";
import { withShortId, withNumberedCalls } from "./provider-call-ids.js";
import { ReplyRecorder } from "./reply-recorder.js";
import { restoreReply } from "./stored-reply-decoding.js";
/** @import { Recorded } from "./reply-recorder.js" */
/** @import { AgentLoop } from "./agent-loop.js" */

/**
 * Returns a model whose calls are steps.
 * @param {AgentLoop} loop
 * @param {any} model
 */
export function durableModel(loop, model) {
  const { specificationVersion, provider, modelId } = model;
  return {
    specificationVersion,
    provider,
    modelId,
    get supportedUrls() {
      return model.supportedUrls;
    },
    doStream: (/** @type {any} */ options) => new ModelCall(loop, model, options).start(),
  };
}

/**
 * One call of the SDK to a model. The reply comes from the provider, or from a record:
 *   - From the provider: `#callProvider` opens the SDK's stream, and passes the parts on until the first tool call or
 *     `finish`. It buffers the rest. When the record is stored, `#sendReply` gives the SDK the buffered parts.
 *   - From a record: `#callProvider` does not run. `#sendReply` opens the SDK's stream, and gives it all stored parts.
 */
class ModelCall {
  #loop;
  #model;
  #options;
  /**
   * Resolves `doStream`.
   * @type {(response: object) => void}
   */
  #respond = () => {};
  /**
   * The stream that the SDK reads, once it has one.
   * @type {ModelReplyStream | undefined}
   */
  #sdkStream;
  /** Whether this host has called the provider. */
  #calledProvider = false;
  /**
   * The parts from the first tool call or the `finish` part on. The SDK gets them after the step record is stored.
   * @type {any[]}
   */
  #bufferedParts = [];
  /**
   * The reply as this host has got it from the provider.
   * @type {Recorded | undefined}
   */
  #liveReply;

  /**
   * @param {AgentLoop} loop
   * @param {any} model
   * @param {any} options
   */
  constructor(loop, model, options) {
    this.#loop = loop;
    this.#model = model;
    this.#options = options;
  }

  /**
   * Implements `doStream`. It resolves only when the provider has accepted the request, and otherwise rejects, so that
   * the SDK's usual retries apply.
   */
  start() {
    hookedCallOfCaller()?.giveUp(); // the step counts this call
    return new Promise((respond, reject) => {
      this.#respond = respond;
      this.#sendReply().then(
        () => this.#sdkStream?.close(),
        (error) => {
          if (!this.#sdkStream) return reject(error);
          this.#sdkStream.enqueue({ type: "error", error });
          this.#sdkStream.close();
        },
      );
    });
  }

  /** Runs the step, and gives the SDK the parts that it lacks: the buffered ones, or all parts of a stored reply. */
  async #sendReply() {
    const { parts, calls } = await this.#runStep();
    // The SDK can change a tool call before it runs the tool, when it parses or repairs the input. The loop detects
    // that by a comparison with `lastReply`.
    this.#loop.lastReply = this.#liveReply ?? { parts, calls };
    if (this.#calledProvider) this.#loop.noteNewCalls(this.#bufferedParts);
    else this.#openSdkStream({});
    const unsentParts = this.#calledProvider ? this.#bufferedParts : parts;
    for (const part of unsentParts) this.#sdkStream?.enqueue(part);
  }

  /** Returns the reply of the next model step. It skips the failures that earlier hosts have stored. */
  async #runStep() {
    // The tool results that no tool has returned, such as denials, must be in the log before the next reply.
    await this.#loop.resultsStored;
    const usageOfReply = (/** @type {Recorded} */ { parts = [] }) => {
      const report = new AiSdkReport(this.#model);
      for (const part of parts) report.add(part);
      return report.entries();
    };
    for (;;) {
      try {
        return await this.#loop.steps.model((attempt) => this.#callProvider(attempt), {
          recall: restoreReply, // for a later host
          // The SDK's callbacks see the reply before the step ends, and can call steps of their own. These callbacks do
          // not run during a replay, so `streams` says that a later host need not repeat those steps.
          streams: true,
          usageOf: usageOfReply,
        });
      } catch (error) {
        if (!(error instanceof StepFailed)) throw error;
        if (this.#calledProvider) throw thrownIn(error); // the SDK decides about a retry from the provider's own error
        // The failure comes from the record of an earlier host, so go on to the next model step. If that host's SDK has
        // retried, the next step can have a record, too. If it has none, this host calls the provider.
      }
    }
  }

  /**
   * The work of the step: streams the provider's reply to the log and to the SDK, and returns the value to store.
   * @param {import("../../steps/attempt.js").Attempt} attempt
   */
  async #callProvider(attempt) {
    this.#calledProvider = true;
    const { abortSignal } = this.#options;
    abortSignal.throwIfAborted();
    // The record names the attachments of the prompt, so that later runs can find one that the provider has rejected.
    attempt.mark = await attachmentFieldsOf(this.#options.prompt, this.#model.modelId);
    if (this.#loop.steps.storesInstructions)
      await attempt.storeInstructions({ model: this.#model.modelId, ...this.#options });

    const meter = attempt.usage.begin(new AiSdkReport(this.#model));
    // Only the `raw` parts have all that the provider bills, such as the tier.
    const options = { ...this.#options, prompt: withNumberedCalls(this.#options.prompt), includeRawChunks: true };
    const send = async () => this.#model.doStream(options);
    const result = await unlessAborted(send(), abortSignal).catch((error) => {
      meter.reject(statusOf(error));
      throw error;
    });
    return this.#readReply(attempt, meter, result);
  }

  /**
   * Reads the provider's stream. From here on, the SDK has a stream, too.
   * @param {import("../../steps/attempt.js").Attempt} attempt
   * @param {import("../../usage/call-meter.js").CallMeter} meter
   * @param {any} result of `doStream`
   */
  async #readReply(attempt, meter, { stream, ...response }) {
    meter.add(response);
    const reader = stream.getReader();
    const recorder = new ReplyRecorder(attempt, this.#loop, String(this.#model.provider));
    this.#openSdkStream(response, (reason) => reader.cancel(reason).catch(() => {}));
    try {
      for (;;) {
        const next = await reader.read();
        if (next.done) break;
        const { type, error } = next.value;
        meter.add(next.value);
        if (type === "raw" && !this.#options.includeRawChunks) continue;
        if (type === "error") {
          const finish = await finishAfterError(reader);
          if (finish) meter.add(finish);
          throw error;
        }
        // A provider's tool call id can be too long for the log.
        const part = type.startsWith("tool-") ? await withShortId(next.value) : next.value;
        this.#forwardOrBuffer(recorder.add(part));
      }
      this.#liveReply = recorder.end();
      meter.finish();
      // If the value and the events are too large for one append, `fitted` replaces long texts with references to the
      // events.
      return attempt.fitted({ ...this.#liveReply, ...attempt.mark });
    } finally {
      meter.cut();
      reader.cancel().catch(() => {});
    }
  }

  /**
   * Gives the SDK a live part at once, unless it is a tool call or the end, or follows one of these.
   * @param {any} part
   */
  #forwardOrBuffer(part) {
    const mustWait = this.#bufferedParts.length > 0 || part.type === "tool-call" || part.type === "finish";
    if (mustWait) this.#bufferedParts.push(part);
    else this.#sdkStream?.enqueue(part);
  }

  /**
   * Resolves `doStream` with a new stream for the SDK.
   * @param {object} response the other fields of the provider's response
   * @param {(reason: unknown) => void} [onCancel]
   */
  #openSdkStream(response, onCancel) {
    this.#sdkStream = new ModelReplyStream(this.#loop.scope, onCancel);
    this.#respond({ ...response, stream: this.#sdkStream.readable });
  }
}
