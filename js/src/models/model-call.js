// Performs one request of the durable fetch as a step. "The library" is the provider's SDK that has called `fetch`.
//
//   1. The tool results in the request are stored, if the conversation lacks them.
//   2. The step sends the request, with retries, and stores the reply or the failure (see reply-fetcher.js). If an
//      earlier host has finished the step, nothing is sent.
//   3. The library gets a response that is built from what is stored, so it is the same on every host.
//
// Two registries track the tool calls in the replies. In the *expected calls* of a scope, a durable tool looks up which
// call it serves. The *pairing* of a run finds the call for each tool result in a later request.
//
// A provider can also produce a reply in the background. The library then polls for it, and each poll is a request
// whose `retrieves` describes that background response.
import { tryParseJson } from "../json.js";
import { abortWith, sharedSignal } from "../platform/abort-signals.js";
import { withTexts } from "../records/text-deduplication.js";
import { isJob } from "../runtime/async-context.js";
import { anthropic } from "./anthropic.js";
import { finishExtras } from "./built-in-tool-events.js";
import { expectedCallsOf } from "./expected-tool-calls.js";
import { deliverFailure } from "./failed-model-call.js";
import { LibraryResponse } from "./library-response.js";
import { matcherOf } from "./model-call-matching.js";
import { ModelError } from "./model-error.js";
import { ReplyFetcher } from "./reply-fetcher.js";
import { rebuildBody } from "./reply-rebuilding.js";
import { bodyOf, callsIn } from "./reply-record.js";
import { isInTool } from "./run-binding.js";
import { continueThread, setupDigestIn } from "./signed-thinking.js";
import { markThinkingStale } from "./stale-thinking.js";
import { digestsOf } from "./step-names.js";
import { pairingOf } from "./tool-result-pairing.js";
import { resultsDigestOf, resultsIn } from "./tool-results-in-requests.js";
/** @import { ModelRequest, Scope, Steps } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @typedef {Object} Settings the options of the durable fetch
 * @property {number} attempts
 * @property {number} delayMs
 * @property {number} [timeoutMs]
 * @property {boolean} silent
 * @property {boolean} [storeInstructions]
 *
 * @typedef {Object} CallContext what all parts of one model call need
 * @property {Steps} steps of the run
 * @property {Scope} scope the agent, or the function of the step, that makes the call
 * @property {ModelRequest} request
 * @property {Settings} settings
 * @property {LibraryResponse} library
 * @property {boolean} isSilent whether the call stays out of the conversation, as all calls inside tools do
 * @property {boolean} isFromQueue whether the request comes from a job of a queue, which can outlive its run
 *
 * @typedef {Object} PromptDigests
 * @property {string} [results] of the tool results. It tells this request from earlier ones of the same agent loop
 * @property {string} [setup] for Anthropic: of the system prompt and the tools
 */

export class ModelCall {
  /** @type {CallContext} */
  #context;
  #fetcher;
  /** @type {PromptDigests} */
  #digests = {};
  /**
   * The step, once its name is chosen. `earlierDurationMs` is how long its last attempt has run on an earlier host.
   * @type {import("./failed-model-call.js").ChosenStep}
   */
  #step = { name: "", earlierDurationMs: 0 };

  /**
   * @param {import("./run-binding.js").Caller} caller
   * @param {ModelRequest} request
   * @param {(signal: AbortSignal) => Promise<Response>} send
   * @param {Settings} settings
   */
  constructor({ steps, scope }, request, send, settings) {
    // A poll is silent if its background response is.
    const isSilent = request.retrieves?.isSilent ?? (settings.silent || isInTool(scope));
    const library = new LibraryResponse();
    this.#context = { steps, scope, request, settings, library, isSilent, isFromQueue: isJob() };
    this.#fetcher = new ReplyFetcher(this.#context, send);
  }

  /**
   * Returns the response for the library.
   * @returns {Promise<Response>}
   */
  start() {
    const { request, library } = this.#context;
    const unfollow = abortWith(sharedSignal(request.signal), library.abortController);
    this.#run()
      .then(
        (stored) => this.#deliver(this.#fetcher.liveReply ?? stored),
        (error) => deliverFailure(this.#context, this.#step, error),
      )
      .catch((error) => library.fail(error))
      .finally(unfollow);
    return library.promise;
  }

  /**
   * Names the step after the request, runs it, and returns the stored reply.
   * @returns {Promise<Reply>}
   */
  async #run() {
    const { scope, request } = this.#context;
    const results = resultsIn(request.format.inputsOf(request.body));
    // The calls that have a result in this request no longer wait for a durable tool.
    expectedCallsOf(scope).close(results.map(({ id }) => id));

    const [requestDigests, resultsDigest, setupDigest] = await Promise.all([
      digestsOf(request),
      resultsDigestOf(results),
      request.format === anthropic ? setupDigestIn(scope, request.body) : undefined,
      scope.ready(), // loads the step records meanwhile
    ]);
    this.#digests = { results: resultsDigest, setup: setupDigest };
    await this.#storeResults(results);

    // The matcher chooses the name: that of the recorded call that fits the request, or a new one. This can take time,
    // and the run must stay open until the step has begun.
    const stopKeepingRun = scope.keepRun();
    return matcherOf(scope).start(requestDigests, (name) => {
      this.#step = { name, earlierDurationMs: scope.past.recordOf(scope.nextName(name))?.tookMs ?? 0 };
      stopKeepingRun();
      return this.#runStep(name);
    });
  }

  /**
   * Stores the tool results of the request that no step has stored.
   * @param {import("./tool-results-in-requests.js").SentResult[]} results
   */
  async #storeResults(results) {
    const { steps, scope, isSilent } = this.#context;
    const pairing = pairingOf(steps);
    if (results.length === 0 || scope.isStopped || steps.isClosed) return;
    // A tool that sends the conversation to a model must invent results for the open tool calls. Do not store these.
    if (isInTool(scope)) return;
    // `keepRun` is called at once, and keeps the run on this host. `finally` gets the function that ends this.
    const storing = pairing
      .storeResults(scope, results, { resultsDigest: this.#digests.results, isSilent })
      .finally(scope.keepRun());
    void steps.track(storing); // the run waits for this, even if the agent does not await its request
    const callIds = await storing;
    expectedCallsOf(scope).close(callIds);
  }

  /**
   * @param {string} name
   * @returns {Promise<Reply>}
   */
  #runStep(name) {
    const { scope, request, settings, library, isFromQueue } = this.#context;
    const { attempts, delayMs } = settings;
    return new Promise((resolve, reject) => {
      const options = {
        retry: { attempts, delayMs, when: isTransientFailure },
        streams: request.streams,
        // This restores the long texts that a stored reply has only as references to its events.
        recall: withTexts,
        // If the library aborts, the pause before the next attempt ends at once.
        hurriesWith: library.abortController.signal,
        // The step will never return. The request of a queue's job must then fail, or the job would wait for ever.
        onAbandoned: () => {
          if (isFromQueue) reject(new Error("runlog: the step or the agent around this request has ended"));
        },
      };
      scope.step(name, (attempt) => this.#fetcher.fetch(attempt, this.#digests), options).then(resolve, reject);
    });
  }

  /**
   * Gives the library a stored reply.
   * @param {Reply} reply
   */
  async #deliver(reply) {
    const { scope, request, library } = this.#context;
    // An ordinary reply is always new. Of a background response, only the poll that has found its end is new: it has
    // `background.hasEnded`. The first request has `background` without that flag. Other polls have no `background`.
    const isNewReply = reply.background ? reply.background.hasEnded : !request.retrieves;
    const calls = isNewReply ? this.#registerToolCalls(reply) : [];
    const body = await this.#prepareDelivery(reply, calls).finally(scope.keepRun());
    this.#trackThinking(reply);
    if ("events" in body) library.writeStream(body.events, reply.headers);
    else library.respondWithJson(body.json, reply.headers);
  }

  /**
   * Registers the tool calls of a reply, so that their results in the next request find them. It returns the calls.
   * @param {Reply} reply
   */
  #registerToolCalls(reply) {
    const { steps, request, isSilent } = this.#context;
    const calls = callsIn(request, reply).map((call) => ({ ...call, args: tryParseJson(call.args), isSilent }));
    const origin = { resultsDigest: this.#digests.results, isReplayed: !this.#fetcher.liveReply };
    pairingOf(steps).expect(request, reply, origin);
    return calls;
  }

  /**
   * Does what must precede the delivery of a reply, and returns the body for the library.
   * @param {Reply} reply
   * @param {import("./expected-tool-calls.js").ToolCall[]} calls
   */
  async #prepareDelivery(reply, calls) {
    const { steps, scope, request } = this.#context;
    // Append the events of the provider's built-in tools and other extras of the reply that the log still lacks.
    await finishExtras(steps, request, reply);
    const body = await rebuildBody(request, reply);
    await expectedCallsOf(scope).expect(calls);
    return body;
  }

  /**
   * Anthropic accepts thinking only with the *setup* that it was signed with: the system prompt and the tools.
   * `signedWith` is the digest of that setup. If a deploy has changed the setup since an earlier host got this reply,
   * later requests must drop the reply's thinking.
   * @param {Reply} reply
   */
  #trackThinking(reply) {
    const { steps, scope, request } = this.#context;
    const { setup } = this.#digests;
    // A later request may continue this reply at the provider without repeating its messages, so record its setup.
    if (setup) continueThread(scope, request.body, bodyOf(request, reply), reply.signedWith ?? setup);
    // For other providers, both values are undefined, so nothing is marked.
    if (reply.signedWith !== setup) markThinkingStale(steps, bodyOf(request, reply));
  }
}

/** @param {unknown} error */
const isTransientFailure = (error) => error instanceof ModelError && error.transient;
