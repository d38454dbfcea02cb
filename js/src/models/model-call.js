// Performs one request of the durable fetch as a step. "The library" is the provider's SDK that has called `fetch`.
// Say the model has called the tool `weather`, and the library now sends a request with the result "rain":
//
//   1. "rain" is stored as the result of that call, if the conversation lacks it.
//   2. The step sends the request, with retries, and stores the reply or the failure. If an earlier host has finished
//      the step, nothing is sent.
//   3. The library gets a response that is built from what is stored, so it is the same on every host.
import { abortWith, sharedSignal } from "../platform/abort-signals.js";
import { withTexts } from "../records/text-deduplication.js";
import { StepFailed } from "../steps/errors.js";
import { anthropic } from "./providers/anthropic.js";
import { expectedCallsOf } from "./tools/expected-tool-calls.js";
import { deliverFailure } from "./failed-model-call.js";
import { LibraryResponse } from "./library-response.js";
import { matcherOf } from "./stored-reply-matching.js";
import { ModelError, abortedCode } from "./model-error.js";
import { deliverReply } from "./reply-delivery.js";
import { ReplyFetcher } from "./reply-fetcher.js";
import { isInTool } from "./run-binding.js";
import { setupDigestIn } from "./providers/signed-thinking.js";
import { digestsOf } from "./step-names.js";
import { noteOpenCalls } from "./tools/skipped-call-check.js";
import { pairingOf } from "./tools/tool-result-pairing.js";
import { resultsDigestOf, resultsIn } from "./tools/tool-results-in-requests.js";
/** @import { Cause, Execution, ModelRequest, Scope } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @typedef {Object} Settings the options of the durable fetch
 * @property {number} attempts
 * @property {number} delayMs
 * @property {number} [timeoutMs]
 * @property {boolean} silent
 * @property {boolean} [storeInstructions]
 * @property {readonly string[]} mayRepeat
 *
 * @typedef {Object} CallContext what all parts of one model call need
 * @property {Execution} execution
 * @property {Scope} scope the agent, or the function of the step, that makes the call
 * @property {ModelRequest} request
 * @property {Settings} settings
 * @property {LibraryResponse} library
 * @property {boolean} isSilent whether the call stays out of the conversation, as all calls of a tool's step do
 *
 * @typedef {Object} PromptDigests
 * @property {string} [results] of the tool results. It tells this request from earlier ones of the same agent loop
 * @property {string} [setup] for Anthropic: of the system prompt and the tools. It rejects a reply's signed thinking in
 *   a later request if these have changed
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
   * The outcome of that step, if an earlier host has stored one.
   * @type {import("../types.js").Finished | undefined}
   */
  #earlierRecord;

  /**
   * @param {import("./run-binding.js").Caller} caller
   * @param {ModelRequest} request
   * @param {(signal: AbortSignal) => Promise<Response>} send
   * @param {Settings} settings
   */
  constructor({ execution, scope }, request, send, settings) {
    // A poll for a reply that is produced in the background is silent if the first request was.
    const isSilent = request.polledResponse?.isSilent ?? (settings.silent || isInTool(scope));
    const library = new LibraryResponse();
    this.#context = { execution, scope, request, settings, library, isSilent };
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
      .then((stored) => {
        // `liveReply` is set only if this host has fetched the reply.
        const { liveReply } = this.#fetcher;
        const origin = { isReplayed: !liveReply, record: this.#earlierRecord };
        return deliverReply(this.#context, liveReply ?? stored, this.#digests, origin);
      })
      .catch((error) => deliverFailure(this.#context, this.#step, error))
      .catch((error) => library.fail(error))
      .finally(unfollow);
    return library.promise;
  }

  /**
   * Names the step after the request, runs it, and returns the stored reply.
   * @returns {Promise<Reply>}
   */
  async #run() {
    const { execution, scope, request } = this.#context;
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
      const fullName = scope.nextName(name);
      this.#step = { name, earlierDurationMs: scope.past.recordOf(fullName)?.tookMs ?? 0 };
      this.#earlierRecord = execution.past.recordOf(fullName);
      stopKeepingRun();
      const reply = this.#runStep(name);
      reply.catch((error) => this.#noteFailure(fullName, error));
      return reply;
    });
  }

  /**
   * Has the run fail if nothing follows this call. After an abort, the program no longer wanted the reply.
   * @param {string} step
   * @param {unknown} error
   */
  #noteFailure(step, error) {
    const { scope, isSilent } = this.#context;
    if (!isSilent && error instanceof StepFailed && /** @type {Cause} */ (error.cause).code !== abortedCode)
      scope.note({ failedCall: step });
  }

  /**
   * Pairs the tool results of the request with their calls, and stores those that no step has stored.
   * @param {import("./tools/tool-results-in-requests.js").SentResult[]} results
   */
  async #storeResults(results) {
    const { execution, scope, isSilent } = this.#context;
    const pairing = pairingOf(execution);
    if (results.length === 0 || scope.isStopped || execution.isClosed) return;
    // A tool that sends the conversation to a model must invent results for the open tool calls. Do not store these.
    if (isInTool(scope)) return;
    const pairingAndStoring = pairing.storeResults(scope, results, { resultsDigest: this.#digests.results, isSilent });
    const stopKeepingRun = scope.keepRun(); // the host must not release the run as one that only waits
    const storing = pairingAndStoring.finally(stopKeepingRun);
    void execution.track(storing); // the run waits for this, even if the agent does not await its request
    const callIds = await storing;
    expectedCallsOf(scope).close(callIds);
  }

  /**
   * @param {string} name
   * @returns {Promise<Reply>}
   */
  #runStep(name) {
    const { execution, scope, request, settings, library } = this.#context;
    const { attempts, delayMs } = settings;
    return new Promise((resolve, reject) => {
      const options = {
        retry: { attempts, delayMs, when: isTransientFailure },
        streams: request.streams,
        // This restores the long texts that a stored reply has only as references to its events.
        recall: withTexts,
        // If the library aborts, the pause before the next attempt ends at once.
        hurriesWith: library.abortController.signal,
        // The step will never return. The request must then fail, or a job of a shared queue would wait for ever.
        onAbandoned: () => reject(new Error("runlog: the step or the agent around this request has ended")),
      };
      const work = (/** @type {import("../types.js").Attempt} */ attempt) => {
        const innerScope = execution.scope();
        innerScope.onEnd.push(() => noteOpenCalls(execution, innerScope, this.#fetcher.liveReply, { isNew: true }));
        return this.#fetcher.fetch(attempt, this.#digests);
      };
      scope.step(name, work, options).then(resolve, reject);
    });
  }
}

/** @param {unknown} error */
const isTransientFailure = (error) => error instanceof ModelError && error.transient;
