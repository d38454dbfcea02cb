// The step behind each request of the durable fetch. It sends the request, stores the reply or the failure, and builds
// the response for the library from what is stored.
import { markOf } from "../conversation/rejected-attachments.js";
import { tryParseJson } from "../json.js";
import { longestTimerMs, pause } from "../platform/timers.js";
import { abortWith, sharedSignal, sharedController } from "../platform/abort-signals.js";
import { withTexts } from "../records/shared-texts.js";
import { isJob } from "../runtime/async-context.js";
import { StepFailed, textOf } from "../steps/errors.js";
import { bodyOf, callsIn, isEventStream, keptHeaders, readAnswer, rebuilt } from "./reply-record.js";
import { anthropic } from "./anthropic.js";
import { backgroundsOf, isUnfinished } from "./background-responses.js";
import { earlierCallsOf } from "./pending-tool-calls.js";
import { builtInResults, emitExtras, finishExtras } from "./built-in-tool-events.js";
import {
  ModelError,
  abortedCode,
  brokeOffCode,
  errorEventFor,
  refusalFor,
  refusalOf,
  requestIdHeaders,
  tooLate,
  unanswered,
} from "./failures.js";
import { digestsOf, namesIn } from "./step-names.js";
import { pairingOf, positionOf } from "./result-pairing.js";
import { withoutKeys } from "./request.js";
import { resultsIn } from "./tool-results.js";
import { Speaker } from "./live-events.js";
import { continueThread, expectStale, setupIn, signedIn } from "./signed-thinking.js";
import { closeCalls, expectCalls, isInTool } from "./durable-tool.js";
/** @import { Attempt, Cause, ModelRequest } from "../types.js" */
/** @import { Answer } from "./reply-record.js" */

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
  #head;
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
   * The answer that this host has got. Its stored form can refer to events.
   * @type {Answer | undefined}
   */
  #own;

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
          (answer) => this.#deliver(this.#own ?? answer),
          (error) => this.#fail(error),
        )
        .catch((error) => (this.#stream ? this.#stream.error(error) : reject(error)))
        .finally(unfollow);
    });
  }

  /** @returns {Promise<Answer>} */
  async #step() {
    const scope = this.#scope;
    const { format, body, streams } = this.#request;
    const { attempts, delayMs } = this.#settings;
    const results = resultsIn(format.inputsOf(body));
    closeCalls(
      scope,
      results.map(({ id }) => id),
    );
    const [own, position, setup] = await Promise.all([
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
    const letGo = scope.keepRun();
    return namesIn(scope).start(own, (name) => {
      this.#name = name;
      this.#tookMs = scope.past.recordOf(scope.nextName(name))?.tookMs ?? 0;
      letGo();
      return new Promise((resolve, reject) => {
        const onAbandoned = () => {
          if (this.#isJob) reject(new Error("runlog: the step or the agent around this request has ended"));
        };
        scope
          .step(name, (attempt) => this.#ask(attempt), {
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
  async #ask(attempt) {
    const request = this.#request;
    const { timeoutMs } = this.#settings;
    const stop = new AbortController();
    const unfollow = [attempt.step.signal, this.#unwanted.signal].map((signal) => abortWith(signal, stop));
    const timer =
      timeoutMs &&
      setTimeout(
        () => stop.abort(unanswered(`the model has not responded within ${timeoutMs} ms`, 504)),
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
      if (!response.ok) throw await refusalOf(response);
      if (isEventStream(request, response)) this.#open(keptHeaders(response));
      const answer = await (request.retrieves
        ? this.#retrieve(attempt, response, request.retrieves)
        : this.#read(attempt, response));
      this.#own = JSON.parse(
        JSON.stringify({ ...answer, headers: this.#head ?? answer.headers, signedWith: this.#setup, ...attempt.mark }),
      );
      return attempt.fitted(/** @type {Answer} */ (this.#own));
    } catch (error) {
      throw this.#failureFor(stop.signal.aborted ? stop.signal.reason : error);
    } finally {
      clearTimeout(timer);
      for (const end of unfollow) end();
    }
  }

  /**
   * Puts an answer into the conversation.
   * @param {Attempt} attempt
   * @param {Response} response
   */
  async #read(attempt, response) {
    const request = this.#request;
    const steps = this.#steps;
    const { model } = request;
    const speaker = this.#isSilent ? undefined : new Speaker(attempt);
    const answer = await readAnswer(
      request,
      response,
      attempt.step,
      speaker,
      speaker && pairingOf(steps).unanswered,
      () => earlierCallsOf(steps),
    );
    if (this.#stream && !answer.frames) throw new Error("the reply is no stream, unlike that of an earlier attempt");
    const body = bodyOf(request, answer);
    const calls = callsIn(request, answer);
    if (isUnfinished(request, answer.body)) {
      const background = { id: body.id, model, isSilent: this.#isSilent };
      backgroundsOf(steps).set(body.id, background);
      return { ...answer, background };
    }
    if (!speaker) return answer;
    const extras = emitExtras(
      { steps, attempt, speaker },
      request,
      body,
      calls.map(({ id }) => id),
    );
    speaker.call(calls);
    if (request.format === anthropic) speaker.sign(await signedIn(this.#scope, request.body, body));
    return {
      ...answer,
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
      return readAnswer(this.#request, response, { key: attempt.step.key, usage: () => {} });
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
      error instanceof ModelError ? error : unanswered(`no whole reply from the model: ${reasons.join(": ")}`);
    failure.message = withoutKeys(failure.message, this.#request);
    if (!this.#head) return failure;
    // The library reads a stream already, so the error must go into that stream.
    return Object.assign(failure, { code: brokeOffCode, requestId: Object.values(this.#head)[0] });
  }

  /** @param {Answer} answer */
  async #deliver(answer) {
    const isNews = answer.background ? answer.background.hasEnded : !this.#request.retrieves;
    const calls = (isNews ? callsIn(this.#request, answer) : []).map((call) => ({
      ...call,
      args: tryParseJson(call.args),
      isSilent: this.#isSilent,
    }));
    if (isNews)
      pairingOf(this.#steps).expect(this.#request, answer, { askedAt: this.#position, isReplayed: !this.#own });
    const body = await this.#prepare(answer, calls).finally(this.#scope.keepRun());
    if (this.#setup)
      continueThread(this.#scope, this.#request.body, bodyOf(this.#request, answer), answer.signedWith ?? this.#setup);
    if (answer.signedWith !== this.#setup) expectStale(this.#steps, bodyOf(this.#request, answer));
    if ("events" in body) return this.#write(body.events, answer.headers);
    this.#respond(new Response(body.json, { headers: { ...answer.headers, "content-type": "application/json" } }));
  }

  /**
   * Returns the body when the library may get it.
   * @param {Answer} answer
   * @param {import("./durable-tool.js").Call[]} calls
   */
  async #prepare(answer, calls) {
    await finishExtras(this.#steps, this.#request, answer);
    const body = await rebuilt(this.#request, answer);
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
        return this.#respond(await tooLate(this.#scope));
      throw error;
    }
    const cause = /** @type {Cause} */ (error.cause);
    const failure =
      cause.name === "ModelError"
        ? cause
        : Object.assign(unanswered(error.message, 500), this.#request.streams && { code: brokeOffCode });
    if (failure.code === abortedCode) return this.#abortAsBefore(failure.status === 200);
    if (failure.code === brokeOffCode)
      return this.#write([errorEventFor(failure, this.#request.format)], requestIdHeaders(failure));
    this.#respond(refusalFor(failure));
  }

  /**
   * Repeats a request that the library has aborted on an earlier host. It waits for the library's own abort, unless the
   * library has retried after it. An SDK takes any other abort for its timeout, and would retry where the earlier host
   * has not.
   * @param {boolean} hadHead
   */
  async #abortAsBefore(hadHead) {
    const scope = this.#scope;
    const { signal } = this.#unwanted;
    if (hadHead) this.#open();
    if (hadHead || scope.past.attemptsOf(scope.nextName(this.#name)) === 0) {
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
    this.#head = headers;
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
