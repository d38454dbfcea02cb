// A frontend can change its messages with `setMessages`. It can also be behind the log, because other tabs write to the
// same thread. So a comparison with the log cannot tell its edits. They are found by a comparison with a baseline: the
// fingerprints of the messages that the frontend was last given. This file keeps that baseline up to date.
//
// In the examples, u1 and u2 are user messages, and a1 and a2 are replies.
import { hasOutput, shownCall } from "../requests/frontend-decisions.js";
import { FrontendEdits } from "../requests/frontend-edits.js";
import { fingerprintOf, differs } from "./message-fingerprint.js";
/** @import { Fingerprint, Message } from "./message-fingerprint.js" */

/** The messages that a frontend has got from the log, or has sent to it. */
export class EditBaseline {
  /**
   * The fingerprints by message id, in the frontend's order. An undefined fingerprint means that changes of this
   * message are not edits, for example because the reply still streams.
   * @type {Map<string, Fingerprint | undefined>}
   */
  #fingerprints = new Map();
  /**
   * The late calls that another tab has answered while this frontend showed them as open, by message id. Its own form
   * or upload can still end in `addToolOutput`, which looks like an edit. The first output must stay.
   * @type {Map<string, string[]>}
   */
  #resolvedElsewhere = new Map();

  /**
   * Compares the messages of the frontend with this baseline.
   * @param {Message[]} shown
   */
  editsIn(shown) {
    const edits = new FrontendEdits(shown);
    const ids = new Set(shown.map(({ id }) => id));

    // Find the removed, changed and added messages. A message without content, such as the placeholder of a reply, does
    // not count as added.
    for (const id of this.#fingerprints.keys()) if (!ids.has(id)) edits.removed.add(id);
    for (const message of shown) {
      const fingerprint = this.#fingerprints.get(message.id);
      const resolvedCallIds = this.#resolvedElsewhere.get(message.id);
      if (fingerprint && differs(fingerprint, fingerprintOf(message), resolvedCallIds)) edits.changed.add(message.id);
      if (!this.#fingerprints.has(message.id) && message.parts.some(({ type }) => type !== "step-start"))
        edits.added.add(message.id);
    }

    // Compare the order of the messages that both sides have.
    const order = [...this.#fingerprints.keys()].filter((id) => ids.has(id));
    const newOrder = [...ids].filter((id) => this.#fingerprints.has(id));
    edits.reordered = newOrder.some((id, i) => id !== order[i]);
    return edits;
  }

  /**
   * Makes the messages of the log the new baseline. It returns them with the edits of the frontend, which the next
   * request will send.
   *
   * For example, the baseline is u1 a1. The frontend has removed a1 and added x, and the log is now u1 a1 u2. The new
   * baseline is u1 a1 u2, and the result is u1 u2 x. So the next `editsIn` finds the same two edits again.
   * @param {Message[]} logged the messages to show. Most are built from the log, but the caller can keep some of the
   *   frontend's own message objects (those of `edits.shown`) in this list
   * @param {FrontendEdits} edits
   */
  show(logged, edits) {
    this.#noteResolvedCalls(logged, edits.shown);
    // Unsent edits must stay edits, so the frontend's own objects get no new fingerprint. One that the frontend has
    // added stays out of the baseline, and each other one keeps its old fingerprint.
    const frontendObjects = new Set(edits.shown);
    const inBaseline = logged.filter((message) => !(frontendObjects.has(message) && edits.added.has(message.id)));
    const before = this.#fingerprints;
    this.#fingerprints = new Map(
      inBaseline.map((message) => [
        message.id,
        frontendObjects.has(message) ? before.get(message.id) : fingerprintOf(message),
      ]),
    );
    // A removed message keeps an entry, so that `editsIn` finds the removal again.
    for (const id of edits.removed) if (!this.#fingerprints.has(id)) this.#fingerprints.set(id, undefined);
    return edits.apply(inBaseline);
  }

  /**
   * Adds to `#resolvedElsewhere`. The last reply is left out, because its open calls can be those of a server's tool.
   * @param {Message[]} logged
   * @param {Message[]} shown
   */
  #noteResolvedCalls(logged, shown) {
    const lastReplyAt = shown.findLastIndex(({ role }) => role === "assistant");
    for (const message of shown.slice(0, lastReplyAt)) {
      for (const part of message.parts) {
        if (part.state !== "input-available" || !hasOutput(shownCall(logged, message, part))) continue;
        this.#resolvedElsewhere.set(message.id, [...(this.#resolvedElsewhere.get(message.id) ?? []), part.toolCallId]);
      }
    }
  }

  /**
   * Makes the messages of a request the new baseline. It returns a function that undoes this if the request fails.
   *
   * For example, the baseline is u1 a1 u2 a2. The user edits u1, so the frontend drops a1 u2 a2, and sends only the new
   * u1. The request fails, and the frontend still has only the new u1.
   * - After `undo()`, the baseline has all four old messages. The next request would remove a1 u2 a2 from the log.
   * - After `undo("u1")`, it has only the new u1. So a1 u2 a2 count as messages that the frontend has not got yet.
   * @param {Message[]} messages
   * @returns {(lastId?: string) => void} the undo. With `lastId`, it restores the baseline only up to that message, so
   *   the next request does not count the later ones as removed
   */
  reset(messages) {
    const before = this.#fingerprints;
    // A reply that still streams, or whose stream has broken off, gets no fingerprint. Such a reply either has an entry
    // without a fingerprint, or is new and empty.
    const isOpen = (/** @type {Message} */ { id, role, parts }) =>
      role === "assistant" && (before.has(id) ? !before.get(id) : parts.length === 0);
    const sent = new Map(messages.map((message) => [message.id, isOpen(message) ? undefined : fingerprintOf(message)]));
    this.#fingerprints = new Map(sent);
    return (lastId) => {
      // There are three baselines: `before` the request, as `sent`, and `now`. If `now` differs from `sent`, the chat
      // was updated during the request, for example from the log. The undo keeps those newer changes.
      const now = this.#fingerprints;
      // Restore the old entries, up to `lastId`.
      const ids = [...before.keys()];
      const kept = lastId !== undefined && before.has(lastId) ? ids.slice(0, ids.indexOf(lastId) + 1) : ids;
      const restoredFingerprint = (/** @type {string} */ id) => {
        const keepsCurrent = id === lastId || now.get(id) !== sent.get(id);
        return keepsCurrent ? now.get(id) : before.get(id);
      };
      this.#fingerprints = new Map(kept.map((id) => [id, restoredFingerprint(id)]));
      // Keep the messages that have arrived during the request.
      for (const [id, fingerprint] of now)
        if (!sent.has(id) && !this.#fingerprints.has(id)) this.#fingerprints.set(id, fingerprint);
    };
  }

  /**
   * Records that the SDK is writing a reply, so that its changes do not count as edits.
   * @param {string} id
   * @param {boolean} [isShown] whether the frontend has the reply for certain. Otherwise no entry is added, because an
   *   entry for a message that the frontend lacks counts as a removal
   */
  streaming(id, isShown) {
    if (isShown || this.#fingerprints.has(id)) this.#fingerprints.set(id, undefined);
  }

  /**
   * Records that a reply is complete, so that later changes count as edits again.
   * @param {Message} reply as the SDK has got it
   */
  streamed(reply) {
    if (this.#fingerprints.has(reply.id)) this.#fingerprints.set(reply.id, fingerprintOf(reply));
  }
}
