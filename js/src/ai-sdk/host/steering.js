// The option `steer` of `invoke`: messages that the user sends during a reply reach the next call of the model.
//
// Such a message is a queued run in the inbox of the current run. Before each model call, `Steering` takes the messages
// from the inbox, and inserts them into the SDK's prompt. Each read of the inbox is a step, so a later host inserts the
// same messages at the same points.
//
// A *loop* is one call of `invoke`, in which the SDK alternates between model calls and tools. Its *scope* is the code
// that has called `invoke`: the agent, or the function of a step. One scope can run several loops.
import { turn } from "../../platform/timers.js";
import { perObject } from "../../platform/per-object-cache.js";
import { executionSymbol } from "../../steps/scope.js";
import { awaitsProvider } from "../messages/open-provider-calls.js";
import { toModelMessages } from "../messages/to-model-messages.js";
import { resultPartsOf, withLateResults } from "./late-results-in-prompt.js";
/** @import { Execution, Json, RecordContext } from "../../types.js" */

/**
 * Returns the list of the messages that the loops of a scope have taken from the inbox. These loops share the list.
 * @type {(scope: object) => Json[]}
 */
const takenIn = perObject(() => []);

/** Reads the inbox before the model calls of one loop. */
export class Steering {
  #run;
  #loop;
  #options;
  /**
   * What this loop has added, with its position in the messages of the SDK.
   * @type {Array<{ at: number, messages: any[] }>}
   */
  #added = [];
  /**
   * The results that have come with the taken messages, as parts of a prompt.
   * @type {any[]}
   */
  #lateResults = [];
  /** The AG-UI messages that this loop and the ones before it have taken. */
  taken;
  /**
   * User messages that came together with an approval. `invoke` holds them back here, because the SDK executes an
   * approved call only if the approval is the last message. The next model call gets them after the tool results.
   * @type {any[]}
   */
  withheld = [];

  /**
   * @param {RecordContext} run
   * @param {import("./agent-loop.js").AgentLoop} loop
   * @param {{ steer?: unknown, allowUntrustedInstructions?: boolean }} options
   */
  constructor(run, loop, options) {
    if (typeof (options.steer ?? false) !== "boolean") throw new TypeError("invoke: steer must be true or false");
    this.#run = run;
    this.#loop = loop;
    this.#options = options;
    this.taken = takenIn(loop.scope);
  }

  /**
   * Returns the messages for the next model call: those of the SDK, then the `withheld` ones, then those of the inbox.
   *
   * Before version 7, the SDK forgets what was added for the previous model call. So `#added` keeps each insertion with
   * its index. For example, a message is taken when the SDK has 3 messages. At the next call the SDK has 5, and the
   * taken message is inserted at index 3 again. The newest insertion is made first, so that the older indexes stay
   * valid.
   * @param {{ messages: any[] }} step the argument of `prepareStep`
   */
  async messagesFor(step) {
    if ("initialMessages" in step) this.#added = []; // since version 7, the SDK keeps the messages of the call before
    if (this.withheld.length > 0) this.#added.push({ at: step.messages.length, messages: this.withheld.splice(0) });
    const inputs = await this.#readInbox(awaitsProvider(this.#withAdded(step.messages)));
    if (inputs.length > 0) this.#added.push({ at: step.messages.length, messages: await this.#newMessagesOf(inputs) });
    return this.#withAdded(step.messages).map((message) => withLateResults(message, this.#lateResults));
  }

  /** @param {any[]} messagesOfSdk */
  #withAdded(messagesOfSdk) {
    const all = [...messagesOfSdk];
    for (const { at, messages } of this.#added.toReversed()) all.splice(at, 0, ...messages);
    return all;
  }

  /**
   * Reads the inbox. If an earlier host has passed this point, it does what that host did, whatever `steer` says. So a
   * deploy can turn `steer` on or off.
   * @param {boolean} mustWait whether a tool of the provider has no result yet. No message may come before that
   * @returns {Promise<Json[]>}
   */
  async #readInbox(mustWait) {
    const { scope } = this.#loop;
    const model = scope.nextName("model");
    // The next model step has a name such as `model#3`. The read before it is named after it: `steer:3`.
    const name = `steer:${model.slice(model.lastIndexOf("#") + 1)}`;
    // `scope.past` has the steps of earlier hosts. If one of them has made the model call without a read, this host
    // must not read either.
    const hasReadBefore = scope.past.wasCalled(scope.nextName(name));
    const mustRead = hasReadBefore || (this.#options.steer && !mustWait && !scope.past.wasCalled(model));
    if (!mustRead) return [];
    await turn(); // one turn of the event loop, so that AgentLoop sees the last tool results
    // Wait for the tool results that no tool has returned, such as denials, so that they precede the new messages.
    await this.#loop.resultsStored;
    // This is the public step `run.inbox`, in the loop's scope.
    return scope.forUsers().inbox(name);
  }

  /**
   * Returns the new messages of the queued runs' inputs, for the model. A client of AG-UI sends its whole conversation
   * with each input. So this drops what the model has already: the history, the messages that were taken before, and
   * the part of the current reply that the client has seen.
   * @param {Json[]} inputs
   */
  async #newMessagesOf(inputs) {
    /** @type {Execution} */
    const execution = Reflect.get(this.#run, executionSymbol);
    // This is `run.history()`, which ends with the run's user message. It throws if the run approves a call that can no
    // longer run. With `historyOf`, that fails the run even if the agent catches the error.
    const history = await execution.approved.historyOf(this.#run);
    const knownIds = new Set([...history.messages, ...this.taken].map(({ id }) => id));
    const { runId, retryOf } = this.#run;
    const isFromThisReply = (/** @type {any} */ { id, role }) => {
      if (role === "user") return false;
      // The ids of the messages that a run writes contain the id of that run.
      if (String(id).includes(`${runId}-`)) return true;
      // The reply of a retry also has messages of the failed runs.
      return retryOf !== undefined && role !== "system" && role !== "developer";
    };
    const messages = [];
    for (const message of inputs.flatMap((input) => input.messages ?? [])) {
      if (knownIds.has(message.id) || isFromThisReply(message)) continue;
      knownIds.add(message.id);
      messages.push(message);
    }
    this.taken.push(...messages);
    const results = messages.filter(({ role }) => role === "tool");
    const resultParts = results.length > 0 ? await resultPartsOf(history, results, this.#loop.tools) : [];
    // An old run, whose records pass this point without the marker, keeps its prompts.
    if (resultParts.length > 0 && (await this.#loop.scope.changed("runlog.late")))
      this.#lateResults.push(...resultParts);
    return toModelMessages(messages, {
      tools: this.#loop.tools,
      allowUntrustedInstructions: this.#options.allowUntrustedInstructions,
    });
  }
}
