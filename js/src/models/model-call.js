// Performs one request of the durable fetch as a step. "The library" is the provider's SDK that has called `fetch`.
//
//   1. The tool results in the request are stored, if the conversation lacks them.
//   2. The step sends the request, with retries, and stores the reply or the failure. Meanwhile, readers of the run see
//      the reply live. If an earlier host has finished the step, nothing is sent.
//   3. The library gets a response that is built from what is stored, so it is the same on every host.
//
// A "silent" model call is stored as a step, but stays out of the conversation. All model calls inside tools are
// silent.
import { markOf } from "../conversation/rejected-attachments.js";
import { tryParseJson } from "../json.js";
import { longestTimerMs, pause } from "../platform/timers.js";
import { abortWith, sharedSignal, sharedController } from "../platform/abort-signals.js";
import { withTexts } from "../records/text-deduplication.js";
import { isJob } from "../runtime/async-context.js";
import { StepFailed, textOf } from "../steps/errors.js";
import { bodyOf, callsIn, isEventStream, keptHeaders, readReply, rebuilt } from "./reply-record.js";
import { anthropic } from "./anthropic.js";
import { backgroundsOf, isUnfinished } from "./background-responses.js";
import { earlierCallsOf } from "./calls-of-earlier-runs.js";
import { builtInResults, emitExtras, finishExtras } from "./built-in-tool-events.js";
import {
  ModelError,
  abortedCode,
  brokeOffCode,
  errorEventFor,
  responseFor,
  errorOfResponse,
  requestIdHeaders,
  runEndedResponse,
  noReplyError,
} from "./failures.js";
import { digestsOf, namesIn } from "./step-names.js";
import { pairingOf, resultsDigestOf } from "./tool-result-pairing.js";
import { redactCredentials } from "./request-recognition.js";
import { resultsIn } from "./tool-results-in-requests.js";
import { LiveEvents } from "./live-events.js";
import { continueThread, expectStale, setupIn, thinkingMetadataOf } from "./signed-thinking.js";
import { closeCalls, expectCalls, isInTool } from "./durable-tool.js";
/** @import { Attempt, Cause, ModelRequest } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @typedef {{ attempts: number, delayMs: number, timeoutMs?: number, silent: boolean, storeInstructions?: boolean }}
 *   Settings
 */

/** A new host waits this much longer than the earlier one for the library to abort a request. */
const abortGraceMs = 1000;

/**
 * One request of a library, as a step. The library gets the body only when it is stored, because the library cannot
 * take back half a reply, and would start tools. It gets the headers of a stream at once, because the timeouts of the
 * SDKs end there.
 */
export class ModelCall {
  #steps;
  #scope;
  #request;
  #send;
  #settings;
  #isSilent;
  /** Whether the request comes from a job of a queue, which can outlive its run. */
  #isJob = isJob();
  /** Aborts when the library aborts the request, or cancels the stream. */
  #libraryAbort = sharedController();
  /**
   * Resolves the promise of the library's `fetch`.
   * @type {(response: Response) => void}
   */
  #respond = () => {};
  /**
   * The stream that the library has got.
   * @type {ReadableStreamDefaultController<Uint8Array> | undefined}
   */
  #stream;
  /**
   * The headers of that stream. They are from the first attempt that has got a response.
   * @type {Record<string, string> | undefined}
   */
  #streamHeaders;
  /** Whether the library has cancelled that stream. */
  #isCancelled = false;
  #stepName = "";
  /**
   * A digest of the tool results in the request. It tells this request from earlier ones of the same agent loop.
   * @type {string | undefined}
   */
  #resultsDigest;
  /**
   * For Anthropic: the digest of the system prompt and the tools.
   * @type {string | undefined}
   */
  #setupDigest;
  /** How long the last attempt of an earlier host has run. */
  #tookMs = 0;
  /**
   * The reply, if this host has fetched it. It is used instead of the stored form, whose long texts can be references.
   * @type {Reply | undefined}
   */
  #liveReply;

  /**
   * @param {import("./run-binding.js").Caller} caller
   * @param {ModelRequest} request
   * @param {(signal: AbortSignal) => Promise<Response>} send
   * @param {Settings} settings
   */
  constructor({ steps, scope }, request, send, settings) {
    this.#steps = steps;
    this.#scope = scope;
    this.#request = request;
    this.#send = send;
    this.#settings = settings;
    this.#isSilent = request.retrieves?.isSilent ?? (settings.silent || isInTool(scope));
  }

  /**
   * Returns the response for the library.
   * @returns {Promise<Response>}
   */
  start() {
    const unfollow = abortWith(sharedSignal(this.#request.signal), this.#libraryAbort);
    return new Promise((respond, reject) => {
      this.#respond = respond;
      this.#runStep()
        .then(
          (reply) => this.#deliver(this.#liveReply ?? reply),
          (error) => this.#fail(error),
        )
        .catch((error) => (this.#stream ? this.#stream.error(error) : reject(error)))
        .finally(unfollow);
    });
  }

  /**
   * Names the step after the request, runs it, and returns the stored reply.
   * @returns {Promise<Reply>}
   */
  async #runStep() {
    const scope = this.#scope;
    const { format, body, streams } = this.#request;
    const { attempts, delayMs } = this.#settings;

    // The request has results for some tool calls, so no durable tool must be matched to those calls any more.
    const results = resultsIn(format.inputsOf(body));
    closeCalls(
      scope,
      results.map(({ id }) => id),
    );

    // Compute the digests that identify the request, while the scope loads its step records.
    const [digests, position, setup] = await Promise.all([
      digestsOf(this.#request),
      resultsDigestOf(results),
      format === anthropic ? setupIn(scope, body) : undefined,
      scope.ready(),
    ]);
    this.#setupDigest = setup;
    this.#resultsDigest = position;
    const retry = {
      attempts,
      delayMs,
      when: (/** @type {unknown} */ error) => error instanceof ModelError && error.transient,
    };
    await this.#storeResults(results);

    // Choose the name of the step, and run it. Choosing can take time, and the run must stay open until the step has
    // begun.
    const stopKeepingRun = scope.keepRun();
    return namesIn(scope).start(digests, (name) => {
      this.#stepName = name;
      this.#tookMs = scope.past.recordOf(scope.nextName(name))?.tookMs ?? 0;
      stopKeepingRun();
      return new Promise((resolve, reject) => {
        // A job of a queue can outlive its run. Its request must then fail, or it would wait for ever.
        const onAbandoned = () => {
          if (this.#isJob) reject(new Error("runlog: the step or the agent around this request has ended"));
        };
        scope
          .step(name, (attempt) => this.#attempt(attempt), {
            retry,
            streams,
            // `recall` restores the long texts that a stored reply has only as references to its events.
            recall: withTexts,
            // If the library aborts, the pause before the next attempt ends at once.
            hurriesWith: this.#libraryAbort.signal,
            // This is called if the step will never return.
            onAbandoned,
          })
          .then(resolve, reject);
      });
    });
  }

  /**
   * Stores the tool results of the request that no step has stored.
   * @param {import("./tool-results-in-requests.js").SentResult[]} results
   */
  async #storeResults(results) {
    const scope = this.#scope;
    const pairing = pairingOf(this.#steps);
    if (results.length === 0 || scope.isStopped || this.#steps.isClosed) return;
    // A tool that sends the conversation to a model must invent results for the open tool calls. Do not store these.
    if (isInTool(scope)) return;
    const storing = pairing
      .storeResults(scope, results, { position: this.#resultsDigest, isSilent: this.#isSilent })
      .finally(scope.keepRun());
    void this.#steps.track(storing); // the run waits for this, even if the agent does not await its request
    closeCalls(scope, await storing);
  }

  /**
   * Makes one attempt: it sends the request, and returns the reply in the form that is stored.
   * @param {Attempt} attempt
   */
  async #attempt(attempt) {
    const request = this.#request;
    const { timeoutMs } = this.#settings;
    const stop = new AbortController();
    const unfollow = [attempt.step.signal, this.#libraryAbort.signal].map((signal) => abortWith(signal, stop));
    const timer =
      timeoutMs &&
      setTimeout(
        () => stop.abort(noReplyError(`the model has not responded within ${timeoutMs} ms`, 504)),
        Math.min(timeoutMs, longestTimerMs),
      );
    // A retry emits these results again. That is harmless, because the log drops a second result of a tool call.
    for (const result of await builtInResults(this.#steps, request.body)) this.#steps.stream(result);
    // The mark lists the attachments of the prompt, and goes into the step record. Later runs learn from it which ones
    // the model accepts. `retrieves` is set if the request only polls for a background response, and so has no prompt.
    if (!request.retrieves)
      attempt.mark = await markOf(
        request.body.messages ?? request.body.input ?? request.body.contents,
        request.model,
        this.#steps.expectedModels,
      );
    try {
      if (this.#settings.storeInstructions && !request.retrieves)
        await attempt.storeInstructions({ model: request.model, ...request.body });
      stop.signal.throwIfAborted();
      const response = await this.#send(stop.signal);
      if (!response.ok) throw await errorOfResponse(response);
      if (isEventStream(request, response)) this.#openStream(keptHeaders(response));
      const reply = await (request.retrieves
        ? this.#retrieve(attempt, response, request.retrieves)
        : this.#recordReply(attempt, response));
      // The round trip through JSON gives this host the same value as a later host reads.
      this.#liveReply = JSON.parse(
        JSON.stringify({
          ...reply,
          headers: this.#streamHeaders ?? reply.headers,
          signedWith: this.#setupDigest,
          ...attempt.mark,
        }),
      );
      // `fitted` returns the form for the step record.
      return attempt.fitted(/** @type {Reply} */ (this.#liveReply));
    } catch (error) {
      throw this.#failureFor(stop.signal.aborted ? stop.signal.reason : error);
    } finally {
      clearTimeout(timer);
      for (const end of unfollow) end();
    }
  }

  /**
   * Reads a reply, and writes it into the conversation unless the model call is silent. It returns what is stored.
   * @param {Attempt} attempt
   * @param {Response} response
   */
  async #recordReply(attempt, response) {
    const request = this.#request;
    const steps = this.#steps;
    const { model } = request;
    const liveEvents = this.#isSilent ? undefined : new LiveEvents(attempt);
    const reply = await readReply(
      request,
      response,
      attempt.step,
      liveEvents,
      liveEvents && pairingOf(steps).callsWithoutResult,
      () => earlierCallsOf(steps),
    );
    if (this.#stream && !reply.frames) throw new Error("the reply is no stream, unlike that of an earlier attempt");
    const body = bodyOf(request, reply);
    const calls = callsIn(request, reply);

    // OpenAI can reply in the background. There is nothing to emit yet: a later poll brings the reply.
    if (isUnfinished(request, reply.body)) {
      const background = { id: body.id, model, isSilent: this.#isSilent };
      backgroundsOf(steps).set(body.id, background);
      return { ...reply, background };
    }

    // The texts have been streamed already. Emit the rest of the reply, unless it is silent.
    if (!liveEvents) return reply;
    const extras = emitExtras(
      { steps, attempt, liveEvents },
      request,
      body,
      calls.map(({ id }) => id),
    );
    liveEvents.emitToolCalls(calls);
    if (request.format === anthropic)
      liveEvents.addThinkingMetadata(await thinkingMetadataOf(this.#scope, request.body, body));
    return {
      ...reply,
      ...extras,
      model,
      messageId: attempt.id,
      // `askedAt` is the digest of this request's tool results. A later request with the same digest is a retry, and so
      // cannot have the results of this reply's calls.
      askedAt: calls.length > 0 ? this.#resultsDigest : undefined,
    };
  }

  /**
   * Reads the response to a poll for a background response of OpenAI. Only the first poll that finds the finished reply
   * emits events and counts tokens.
   * @param {Attempt} attempt
   * @param {Response} response
   * @param {import("./background-responses.js").Background} background
   */
  async #retrieve(attempt, response, background) {
    const isInProgress =
      !isEventStream(this.#request, response) && isUnfinished(this.#request, await response.clone().json());
    // This poll brings no new reply. Read it without live events, and with a `usage` that counts nothing.
    if (isInProgress || background.hasEnded)
      return readReply(this.#request, response, { key: attempt.step.key, usage: () => {} });
    // Set the flag before the await, so that a parallel poll does not emit the reply, too.
    background.hasEnded = true;
    try {
      return { ...(await this.#recordReply(attempt, response)), background };
    } catch (error) {
      background.hasEnded = false;
      throw error;
    }
  }

  /**
   * Converts any error of an attempt into the ModelError that the step record stores.
   * @param {any} error
   */
  #failureFor(error) {
    if (this.#libraryAbort.signal.aborted) {
      // The status 200 tells a later host that the library had got the headers of a stream.
      return Object.assign(
        new ModelError("the library has aborted the request", { status: this.#stream && 200, transient: false }),
        { code: abortedCode },
      );
    }
    // `fetch` says only "fetch failed". The real reason is in the cause.
    const cause = error?.cause?.errors?.[0] ?? error?.cause;
    const reasons = [error, cause].filter(Boolean).map((link) => link.message || textOf(link));
    const failure =
      error instanceof ModelError ? error : noReplyError(`no whole reply from the model: ${reasons.join(": ")}`);
    failure.message = redactCredentials(failure.message, this.#request);
    if (!this.#streamHeaders) return failure;
    // The library reads a stream already, so the error must go into that stream.
    const [requestId] = Object.values(this.#streamHeaders); // the only header that is kept
    return Object.assign(failure, { code: brokeOffCode, requestId });
  }

  /**
   * Registers the tool calls of a stored reply, and gives the library the reply.
   * @param {Reply} reply
   */
  async #deliver(reply) {
    // Of the polls for a background response, only the one that has found its end brings a new reply.
    const isNewReply = reply.background ? reply.background.hasEnded : !this.#request.retrieves;
    const calls = (isNewReply ? callsIn(this.#request, reply) : []).map((call) => ({
      ...call,
      args: tryParseJson(call.args),
      isSilent: this.#isSilent,
    }));
    // The next request has the results of these tool calls. Register the calls, so that each result finds its call.
    if (isNewReply)
      pairingOf(this.#steps).expect(this.#request, reply, {
        askedAt: this.#resultsDigest,
        isReplayed: !this.#liveReply,
      });
    const body = await this.#prepare(reply, calls).finally(this.#scope.keepRun());
    // Anthropic accepts thinking only with the system prompt and the tools that it was signed with, so track these.
    if (this.#setupDigest)
      continueThread(
        this.#scope,
        this.#request.body,
        bodyOf(this.#request, reply),
        reply.signedWith ?? this.#setupDigest,
      );
    // An earlier host has got this reply with another system prompt or other tools, so later requests must drop its
    // thinking.
    if (reply.signedWith !== this.#setupDigest) expectStale(this.#steps, bodyOf(this.#request, reply));
    if ("events" in body) return this.#writeStream(body.events, reply.headers);
    this.#respond(new Response(body.json, { headers: { ...reply.headers, "content-type": "application/json" } }));
  }

  /**
   * Does what must precede the delivery of a reply, and returns the body for the library.
   * @param {Reply} reply
   * @param {import("./durable-tool.js").Call[]} calls
   */
  async #prepare(reply, calls) {
    await finishExtras(this.#steps, this.#request, reply);
    const body = await rebuilt(this.#request, reply);
    await expectCalls(this.#scope, calls);
    return body;
  }

  /**
   * Gives the library the failure that the step has stored. An error other than StepFailed means that the run has
   * stopped.
   * @param {unknown} error
   */
  async #fail(error) {
    if (!(error instanceof StepFailed)) {
      // The request comes from a job of a queue, and its run is over. A response frees the queue, while an exception
      // would make the library retry.
      if (this.#isJob && !this.#stream && (this.#scope.isStopped || this.#scope.ended))
        return this.#respond(await runEndedResponse(this.#scope));
      throw error;
    }
    // The library gets the failure in the form in which it happened: as an abort, as an error inside the stream, or as
    // an error response.
    const cause = /** @type {Cause} */ (error.cause);
    // A cause other than a ModelError means that the step itself has failed. The library gets that as a 500.
    const failure =
      cause.name === "ModelError"
        ? cause
        : Object.assign(noReplyError(error.message, 500), this.#request.streams && { code: brokeOffCode });
    if (failure.code === abortedCode) return this.#replayAbort(failure.status === 200);
    if (failure.code === brokeOffCode)
      return this.#writeStream([errorEventFor(failure, this.#request.format)], requestIdHeaders(failure));
    this.#respond(responseFor(failure));
  }

  /**
   * Replays a request that the library aborted on an earlier host. It waits for the library to abort again, because an
   * SDK takes any other abort for a timeout, and retries. If the library did retry on the earlier host, that is the
   * wanted effect, so this throws at once.
   * @param {boolean} hadHeaders
   */
  async #replayAbort(hadHeaders) {
    const scope = this.#scope;
    const { signal } = this.#libraryAbort;
    if (hadHeaders) this.#openStream();
    // If an earlier host has begun another step with the same name, the library has retried there. Then skip the wait.
    if (hadHeaders || scope.past.attemptsOf(scope.nextName(this.#stepName)) === 0) {
      const unfollow = abortWith(scope.signal, this.#libraryAbort);
      await pause(this.#tookMs + abortGraceMs, signal).finally(unfollow);
    }
    throw signal.aborted
      ? signal.reason
      : new DOMException("The request was aborted on an earlier host.", "AbortError");
  }

  /**
   * Gives the library a response with these headers and an open stream, unless it has one already.
   * @param {Record<string, string>} [headers]
   */
  #openStream(headers = {}) {
    if (this.#stream) return;
    this.#streamHeaders = headers;
    const body = new ReadableStream({
      start: (controller) => {
        this.#stream = controller;
      },
      cancel: (reason) => {
        this.#isCancelled = true;
        this.#libraryAbort.abort(reason);
      },
    });
    this.#respond(new Response(body, { headers: { ...headers, "content-type": "text/event-stream" } }));
  }

  /**
   * Writes all events into the library's stream, and closes it.
   * @param {string[]} events
   * @param {Record<string, string>} [headers]
   */
  #writeStream(events, headers) {
    this.#openStream(headers);
    if (this.#isCancelled) return;
    const encoder = new TextEncoder();
    for (const event of events) this.#stream?.enqueue(encoder.encode(event));
    this.#stream?.close();
  }
}
