// The step behind each request of the durable fetch. It sends the request, stores the reply or the failure, and builds
// the response for the library from what is stored.
import { markOf } from "../conversation/rejected-attachments.js";
import { tryParseJson } from "../json.js";
import { longestTimerMs, pause } from "../platform/timers.js";
import { abortWith, sharedSignal, sharedController } from "../platform/abort-signals.js";
import { withTexts } from "../records/shared-texts.js";
import { isJob } from "../runtime/async-context.js";
import { StepFailed, textOf } from "../steps/errors.js";
import { bodyOf, callsIn, isEventStream, keptHeaders, readReply, rebuilt } from "./reply-record.js";
import { anthropic } from "./anthropic.js";
import { backgroundsOf, isUnfinished } from "./background-responses.js";
import { earlierCallsOf } from "./pending-tool-calls.js";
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
import { pairingOf, positionOf } from "./result-pairing.js";
import { withoutKeys } from "./request.js";
import { resultsIn } from "./tool-results.js";
import { LiveEvents } from "./live-events.js";
import { continueThread, expectStale, setupIn, signedIn } from "./signed-thinking.js";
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
  #isJob = isJob();
  /** Aborts when the library aborts the request, or cancels the stream. */
  #unwanted = sharedController();
  /** @type {(response: Response) => void} */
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
  #isCancelled = false;
  #name = "";
  /**
   * How far the conversation in the request has come.
   * @type {string | undefined}
   */
  #position;
  /**
   * For Anthropic: the digest of the system prompt and the tools.
   * @type {string | undefined}
   */
  #setup;
  /** How long the last attempt of an earlier host has run. */
  #tookMs = 0;
  /**
   * The reply that this host has got. Its stored form can refer to events.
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

  /** @returns {Promise<Response>} */
  start() {
    const unfollow = abortWith(sharedSignal(this.#request.signal), this.#unwanted);
    return new Promise((respond, reject) => {
      this.#respond = respond;
      this.#step()
        .then(
          (reply) => this.#deliver(this.#liveReply ?? reply),
          (error) => this.#fail(error),
        )
        .catch((error) => (this.#stream ? this.#stream.error(error) : reject(error)))
        .finally(unfollow);
    });
  }

  /** @returns {Promise<Reply>} */
  async #step() {
    const scope = this.#scope;
    const { format, body, streams } = this.#request;
    const { attempts, delayMs } = this.#settings;
    const results = resultsIn(format.inputsOf(body));
    closeCalls(
      scope,
      results.map(({ id }) => id),
    );
    const [digests, position, setup] = await Promise.all([
      digestsOf(this.#request),
      positionOf(results),
      format === anthropic ? setupIn(scope, body) : undefined,
      scope.ready(),
    ]);
    this.#setup = setup;
    this.#position = position;
    const retry = {
      attempts,
      delayMs,
      when: (/** @type {unknown} */ error) => error instanceof ModelError && error.transient,
    };
    await this.#storeResults(results);
    const stopKeepingRun = scope.keepRun();
    return namesIn(scope).start(digests, (name) => {
      this.#name = name;
      this.#tookMs = scope.past.recordOf(scope.nextName(name))?.tookMs ?? 0;
      stopKeepingRun();
      return new Promise((resolve, reject) => {
        const onAbandoned = () => {
          if (this.#isJob) reject(new Error("runlog: the step or the agent around this request has ended"));
        };
        scope
          .step(name, (attempt) => this.#attempt(attempt), {
            retry,
            streams,
            recall: withTexts,
            hurriesWith: this.#unwanted.signal,
            onAbandoned,
          })
          .then(resolve, reject);
      });
    });
  }

  /** @param {import("./tool-results.js").SentResult[]} results of the request */
  async #storeResults(results) {
    const scope = this.#scope;
    const pairing = pairingOf(this.#steps);
    if (results.length === 0 || scope.isStopped || this.#steps.isClosed) return;
    if (isInTool(scope)) return; // a tool that passes the conversation on must make up results for the open calls
    const storing = pairing
      .storeResults(scope, results, { position: this.#position, isSilent: this.#isSilent })
      .finally(scope.keepRun());
    void this.#steps.track(storing); // the agent need not await its request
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
    const unfollow = [attempt.step.signal, this.#unwanted.signal].map((signal) => abortWith(signal, stop));
    const timer =
      timeoutMs &&
      setTimeout(
        () => stop.abort(noReplyError(`the model has not responded within ${timeoutMs} ms`, 504)),
        Math.min(timeoutMs, longestTimerMs),
      );
    // If a call has its result already, the log drops the second one.
    for (const result of await builtInResults(this.#steps, request.body)) this.#steps.stream(result);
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
      if (isEventStream(request, response)) this.#open(keptHeaders(response));
      const reply = await (request.retrieves
        ? this.#retrieve(attempt, response, request.retrieves)
        : this.#read(attempt, response));
      this.#liveReply = JSON.parse(
        JSON.stringify({
          ...reply,
          headers: this.#streamHeaders ?? reply.headers,
          signedWith: this.#setup,
          ...attempt.mark,
        }),
      );
      return attempt.fitted(/** @type {Reply} */ (this.#liveReply));
    } catch (error) {
      throw this.#failureFor(stop.signal.aborted ? stop.signal.reason : error);
    } finally {
      clearTimeout(timer);
      for (const end of unfollow) end();
    }
  }

  /**
   * Puts a reply into the conversation.
   * @param {Attempt} attempt
   * @param {Response} response
   */
  async #read(attempt, response) {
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
    if (isUnfinished(request, reply.body)) {
      const background = { id: body.id, model, isSilent: this.#isSilent };
      backgroundsOf(steps).set(body.id, background);
      return { ...reply, background };
    }
    if (!liveEvents) return reply;
    const extras = emitExtras(
      { steps, attempt, liveEvents },
      request,
      body,
      calls.map(({ id }) => id),
    );
    liveEvents.call(calls);
    if (request.format === anthropic) liveEvents.sign(await signedIn(this.#scope, request.body, body));
    return {
      ...reply,
      ...extras,
      model,
      messageId: attempt.id,
      askedAt: calls.length > 0 ? this.#position : undefined,
    };
  }

  /**
   * Reads the retrieval of a background response. Only the first one that finds its end emits events and counts tokens.
   * @param {Attempt} attempt
   * @param {Response} response
   * @param {import("./background-responses.js").Background} background
   */
  async #retrieve(attempt, response, background) {
    const goesOn =
      !isEventStream(this.#request, response) && isUnfinished(this.#request, await response.clone().json());
    if (goesOn || background.hasEnded)
      return readReply(this.#request, response, { key: attempt.step.key, usage: () => {} });
    background.hasEnded = true;
    try {
      return { ...(await this.#read(attempt, response)), background };
    } catch (error) {
      background.hasEnded = false;
      throw error;
    }
  }

  /**
   * Returns what the record keeps of an error.
   * @param {any} error
   */
  #failureFor(error) {
    if (this.#unwanted.signal.aborted) {
      return Object.assign(
        new ModelError("the library has aborted the request", { status: this.#stream && 200, transient: false }),
        { code: abortedCode },
      );
    }
    const reasons = [error, error?.cause?.errors?.[0] ?? error?.cause].flatMap((link) =>
      link ? [link.message || textOf(link)] : [],
    );
    const failure =
      error instanceof ModelError ? error : noReplyError(`no whole reply from the model: ${reasons.join(": ")}`);
    failure.message = withoutKeys(failure.message, this.#request);
    if (!this.#streamHeaders) return failure;
    // The library reads a stream already, so the error must go into that stream.
    return Object.assign(failure, { code: brokeOffCode, requestId: Object.values(this.#streamHeaders)[0] });
  }

  /** @param {Reply} reply */
  async #deliver(reply) {
    const isNewReply = reply.background ? reply.background.hasEnded : !this.#request.retrieves;
    const calls = (isNewReply ? callsIn(this.#request, reply) : []).map((call) => ({
      ...call,
      args: tryParseJson(call.args),
      isSilent: this.#isSilent,
    }));
    if (isNewReply)
      pairingOf(this.#steps).expect(this.#request, reply, { askedAt: this.#position, isReplayed: !this.#liveReply });
    const body = await this.#prepare(reply, calls).finally(this.#scope.keepRun());
    if (this.#setup)
      continueThread(this.#scope, this.#request.body, bodyOf(this.#request, reply), reply.signedWith ?? this.#setup);
    if (reply.signedWith !== this.#setup) expectStale(this.#steps, bodyOf(this.#request, reply));
    if ("events" in body) return this.#write(body.events, reply.headers);
    this.#respond(new Response(body.json, { headers: { ...reply.headers, "content-type": "application/json" } }));
  }

  /**
   * Returns the body when the library may get it.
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
   * Gives the library the failure as it is stored. Other errors say that the run has stopped.
   * @param {unknown} error
   */
  async #fail(error) {
    if (!(error instanceof StepFailed)) {
      if (this.#isJob && !this.#stream && (this.#scope.isStopped || this.#scope.ended))
        return this.#respond(await runEndedResponse(this.#scope));
      throw error;
    }
    const cause = /** @type {Cause} */ (error.cause);
    const failure =
      cause.name === "ModelError"
        ? cause
        : Object.assign(noReplyError(error.message, 500), this.#request.streams && { code: brokeOffCode });
    if (failure.code === abortedCode) return this.#abortAsBefore(failure.status === 200);
    if (failure.code === brokeOffCode)
      return this.#write([errorEventFor(failure, this.#request.format)], requestIdHeaders(failure));
    this.#respond(responseFor(failure));
  }

  /**
   * Repeats a request that the library has aborted on an earlier host. It waits for the library's own abort, unless the
   * library has retried after it. An SDK takes any other abort for its timeout, and would retry where the earlier host
   * has not.
   * @param {boolean} hadHeaders
   */
  async #abortAsBefore(hadHeaders) {
    const scope = this.#scope;
    const { signal } = this.#unwanted;
    if (hadHeaders) this.#open();
    if (hadHeaders || scope.past.attemptsOf(scope.nextName(this.#name)) === 0) {
      const unfollow = abortWith(scope.signal, this.#unwanted);
      await pause(this.#tookMs + abortGraceMs, signal).finally(unfollow);
    }
    throw signal.aborted
      ? signal.reason
      : new DOMException("The request was aborted on an earlier host.", "AbortError");
  }

  /**
   * Gives the library the head of a stream.
   * @param {Record<string, string>} [headers]
   */
  #open(headers = {}) {
    if (this.#stream) return;
    this.#streamHeaders = headers;
    const body = new ReadableStream({
      start: (controller) => {
        this.#stream = controller;
      },
      cancel: (reason) => {
        this.#isCancelled = true;
        this.#unwanted.abort(reason);
      },
    });
    this.#respond(new Response(body, { headers: { ...headers, "content-type": "text/event-stream" } }));
  }

  /**
   * @param {string[]} events
   * @param {Record<string, string>} [headers]
   */
  #write(events, headers) {
    this.#open(headers);
    if (this.#isCancelled) return;
    const encoder = new TextEncoder();
    for (const event of events) this.#stream?.enqueue(encoder.encode(event));
    this.#stream?.close();
  }
}
