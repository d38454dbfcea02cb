// The work inside the step of a model call. Each attempt sends the request to the provider, writes the reply into the
// conversation while it arrives (unless the call is *silent*), and returns the value for the step record.
//
// "The library" is the provider's SDK that has called `fetch`. Say attempt 1 gets the head of a stream, and then breaks
// off. The library has got that head at once, but no content. Attempt 2 succeeds, and its reply goes into the same
// stream. If the last attempt fails too, its error goes there.
import { attachmentFieldsOf } from "../conversation/prompt-attachment-hashes.js";
import { abortWith } from "../platform/abort-signals.js";
import { longestTimerMs } from "../platform/timers.js";
import { ProviderReport } from "../usage/provider-report.js";
import { anthropic } from "./providers/anthropic.js";
import { backgroundsOf, isUnfinished } from "./background-responses.js";
import { builtInResults, emitExtras, finishedBuiltInCalls } from "./built-in-tool-events.js";
import { earlierCallsOf } from "./tools/earlier-tool-calls.js";
import { LiveEvents } from "./live-events.js";
import { abortedError, asModelError, brokeOffCode, errorOfResponse, noReplyError } from "./model-error.js";
import { isEventStream, keptHeaders, readReply } from "./reply-reading.js";
import { bodyOf, callsIn } from "./reply-record.js";
import { redactCredentials } from "./credential-redaction.js";
import { thinkingMetadataOf } from "./providers/signed-thinking.js";
import { pairingOf } from "./tools/tool-result-pairing.js";
/** @import { Attempt, Json } from "../types.js" */
/** @import { CallContext, PromptDigests } from "./model-call.js" */
/** @import { Reply } from "./reply-record.js" */

export class ReplyFetcher {
  /**
   * The reply, if this host has fetched it. It has all its texts. In the step record, a long text can be replaced by a
   * reference to the event that has the same text.
   * @type {Reply | undefined}
   */
  liveReply;
  #context;
  #send;
  /**
   * Counts the request of the present attempt.
   * @type {import("../usage/call-meter.js").CallMeter | undefined}
   */
  #meter;

  /**
   * @param {CallContext} context
   * @param {(signal: AbortSignal) => Promise<Response>} send
   */
  constructor(context, send) {
    this.#context = context;
    this.#send = send;
  }

  /**
   * Makes one attempt, and returns the reply in the form for the step record. It fails with a ModelError.
   * @param {Attempt} attempt
   * @param {PromptDigests} digests
   */
  async fetch(attempt, digests) {
    const { execution, request, settings, library } = this.#context;
    const { signal, release } = attemptSignal(
      [attempt.step.signal, library.abortController.signal],
      settings.timeoutMs,
    );
    // The request can have results for the provider's built-in tools, which the conversation needs, too. A retry emits
    // them again. That is harmless, because the log drops a second result of a tool call.
    for (const result of await builtInResults(execution, request.body)) execution.stream(result);
    const hasPrompt = !request.polledResponse; // a poll for a reply that OpenAI produces in the background has none
    // The mark lists the attachments of the prompt. Later runs learn from it which ones the model accepts.
    if (hasPrompt)
      attempt.mark = await attachmentFieldsOf(messagesIn(request.body), request.model, execution.expectedModels);
    try {
      if (settings.storeInstructions && hasPrompt)
        await attempt.storeInstructions({ model: request.model, ...request.body });
      signal.throwIfAborted();
      if (hasPrompt) this.#meter = this.#beginCall(attempt);
      const response = await this.#send(signal);
      if (!response.ok) {
        this.#meter?.free();
        throw await errorOfResponse(response);
      }
      const reply = await this.#readResponse(attempt, response, digests);
      this.liveReply = this.#completeReply(reply, attempt, digests);
      // `fitted` replaces long texts with references if the step record would be too large for an append.
      return attempt.fitted(this.liveReply);
    } catch (error) {
      throw this.#failureFor(signal.aborted ? signal.reason : error);
    } finally {
      this.#meter?.cut();
      release();
    }
  }

  /**
   * @param {Attempt} attempt
   * @param {string} [responseId] of a background response. Its request and its polls are one call
   */
  #beginCall(attempt, responseId) {
    const { format, model, body } = this.#context.request;
    const report = new ProviderReport({ provider: format.provider, model, body });
    return attempt.usage.begin(report, responseId && `background-${responseId}`);
  }

  /**
   * @param {Attempt} attempt
   * @param {Response} response
   * @param {PromptDigests} digests
   * @returns {Promise<Reply>}
   */
  #readResponse(attempt, response, digests) {
    const { request, library } = this.#context;
    if (isEventStream(request, response)) library.openStream(keptHeaders(response));
    const { polledResponse } = request;
    if (polledResponse) return this.#readPoll(attempt, response, digests, polledResponse);
    return this.#readAndEmit(attempt, response, digests);
  }

  /**
   * Reads a reply, and writes it into the conversation unless the model call is silent.
   * @param {Attempt} attempt
   * @param {Response} response
   * @param {PromptDigests} digests
   * @returns {Promise<Reply>}
   */
  async #readAndEmit(attempt, response, digests) {
    const { execution, scope, request, isSilent } = this.#context;
    const { model } = request;
    const liveEvents = isSilent ? undefined : new LiveEvents(attempt);
    if (liveEvents)
      attempt.finishedProviderCalls = () => finishedBuiltInCalls({ execution, attempt, liveEvents }, request);
    // A new tool call must not get the id of a call without a result, or it would replace that call in the transcript.
    const takenIds = isSilent ? undefined : pairingOf(execution).callsWithoutResult;
    const step = { key: attempt.step.key, meter: this.#meter };
    const reply = await readReply(request, response, step, liveEvents, takenIds, () => earlierCallsOf(execution));
    this.#throwIfStreamIsMissing(reply);
    const body = bodyOf(request, reply);
    const calls = callsIn(request, reply);

    // OpenAI can reply in the background. There is nothing to emit yet: a later poll brings the reply.
    if (isUnfinished(request, reply.body)) {
      const background = { id: body.id, model, isSilent };
      // A poll names only the reply's id, and finds these facts by it.
      backgroundsOf(execution).set(body.id, background);
      // The call stays open under the id of the response, so that a poll on any host can end it.
      this.#meter?.withdraw();
      this.#beginCall(attempt, body.id);
      return { ...reply, background };
    }
    if (!liveEvents) return reply;

    // The texts have been streamed already. Emit the rest: the tool calls, and the extras, such as sources and files.
    const callIds = calls.map(({ id }) => id);
    const extras = emitExtras({ execution, attempt, liveEvents }, request, body, callIds);
    liveEvents.emitToolCalls(calls);
    if (request.format === anthropic)
      liveEvents.addThinkingMetadata(await thinkingMetadataOf(scope, request.body, body));
    // A later request with the same tool results as this one is only a retry, and has no results for these calls.
    const resultsDigest = calls.length > 0 ? digests.results : undefined;
    return { ...reply, ...extras, model, messageId: attempt.id, askedAt: resultsDigest };
  }

  /** @param {Reply} reply */
  #throwIfStreamIsMissing(reply) {
    if (this.#context.library.hasStream && !reply.frames)
      throw new Error("the reply is no stream, unlike that of an earlier attempt");
  }

  /**
   * Reads the response to a poll for a background response of OpenAI. Only the first poll that finds the finished reply
   * emits events and counts tokens.
   * @param {Attempt} attempt
   * @param {Response} response
   * @param {PromptDigests} digests
   * @param {import("./background-responses.js").Background} background
   */
  async #readPoll(attempt, response, digests, background) {
    const { request } = this.#context;
    const isInProgress = !isEventStream(request, response) && isUnfinished(request, await response.clone().json());
    if (isInProgress || background.hasEnded) return readReply(request, response, { key: attempt.step.key });
    // Set the flag before the await, so that a parallel poll does not emit the reply, too.
    background.hasEnded = true;
    this.#meter = this.#beginCall(attempt, background.id);
    try {
      return { ...(await this.#readAndEmit(attempt, response, digests)), background };
    } catch (error) {
      background.hasEnded = false;
      throw error;
    }
  }

  /**
   * Adds the facts about the request to a reply.
   * @param {Reply} reply
   * @param {Attempt} attempt
   * @param {PromptDigests} digests
   * @returns {Reply}
   */
  #completeReply(reply, attempt, digests) {
    const headers = this.#context.library.streamHeaders ?? reply.headers; // those of attempt 1 in the example
    // Anthropic rejects a reply's signed thinking under another setup. `signedWith` lets later code detect that.
    const complete = { ...reply, headers, signedWith: digests.setup, ...attempt.mark };
    // The round trip through JSON gives this host the same value as a later host reads.
    return JSON.parse(JSON.stringify(complete));
  }

  /**
   * Converts any error of an attempt into the ModelError that the step record stores.
   * @param {unknown} error
   */
  #failureFor(error) {
    const { request, library } = this.#context;
    if (library.abortController.signal.aborted) return abortedError(library.hasStream);
    const failure = asModelError(error);
    failure.message = redactCredentials(failure.message, request);
    if (!library.streamHeaders) return failure;
    // With this code, the error goes into the library's open stream.
    const [requestId] = Object.values(library.streamHeaders); // the only header that is kept
    return Object.assign(failure, { code: brokeOffCode, requestId });
  }
}

/**
 * Returns a signal that aborts with any of the given ones, or after a timeout. `release` removes listeners and timer.
 * @param {AbortSignal[]} signals
 * @param {number | undefined} timeoutMs
 */
function attemptSignal(signals, timeoutMs) {
  const controller = new AbortController();
  const unfollows = signals.map((signal) => abortWith(signal, controller));
  const timeOut = () => controller.abort(noReplyError(`the model has not responded within ${timeoutMs} ms`, 504));
  const timer = timeoutMs && setTimeout(timeOut, Math.min(timeoutMs, longestTimerMs));
  const release = () => {
    clearTimeout(timer);
    for (const unfollow of unfollows) unfollow();
  };
  return { signal: controller.signal, release };
}

/** @param {Json} body of a request to any of the APIs */
const messagesIn = (body) => body.messages ?? body.input ?? body.contents;
