// Finds what a frontend has changed in its messages with `setMessages`. A frontend can also be behind the log, because
// other tabs write to the same thread. So its messages are not compared with the log. They are compared with a
// baseline: the messages that it was last given.
//
// This is a three-way merge. `shown` is the frontend's list, and `logged` is the log's. `MessageBaseline.editsIn` finds
// the edits from the baseline to `shown`, and `Edits.apply` applies them to `logged`. The baseline stores only a gist
// of each message: a fingerprint of its texts, files and tool calls.
//
// For example, u1 is a user message and a1 its reply. The frontend changes a1, removes turn 2, and adds u4. Meanwhile
// another tab has added turn 3, which stays:
//
//   baseline   u1 a1  u2 a2
//   shown      u1 a1'             u4    edits: a1 is changed, u2 and a2 are removed, u4 is added
//   logged     u1 a1  u2 a2 u3 a3
//   result     u1 a1'       u3 a3 u4
import { asSent } from "../conversation/call-ids.js";

/**
 * @typedef {{ id: string, role: string, parts: any[] }} Message
 * @typedef {{ content: string, calls: Array<{ id: string, input?: string, output?: string }> }} Gist what a model reads
 *   of a message. Only a change of this counts as an edit
 */

/** The messages that a frontend has got from the log, or has sent to it. */
export class MessageBaseline {
  /**
   * The gists by message id, in the frontend's order. An undefined gist means that changes of this message are not
   * edits, for example because the reply still streams.
   * @type {Map<string, Gist | undefined>}
   */
  #gists = new Map();

  /**
   * Compares the messages of the frontend with this baseline.
   * @param {Message[]} shown
   */
  editsIn(shown) {
    const edits = new Edits(shown);
    const ids = new Set(shown.map(({ id }) => id));

    // Find the removed, changed and added messages. A message without content, such as the placeholder of a reply, does
    // not count as added.
    for (const id of this.#gists.keys()) if (!ids.has(id)) edits.removed.add(id);
    for (const message of shown) {
      const gist = this.#gists.get(message.id);
      if (gist && differs(gist, gistOf(message))) edits.changed.add(message.id);
      if (!this.#gists.has(message.id) && message.parts.some(({ type }) => type !== "step-start"))
        edits.added.add(message.id);
    }

    // Compare the order of the messages that both sides have.
    const order = [...this.#gists.keys()].filter((id) => ids.has(id));
    const newOrder = [...ids].filter((id) => this.#gists.has(id));
    edits.reordered = newOrder.some((id, i) => id !== order[i]);
    return edits;
  }

  /**
   * Makes the messages of the log the new baseline. It returns them with the edits of the frontend, which the next
   * request will send.
   *
   * For example, the baseline is u1 a1. The frontend has removed a1 and added x, and the log is now u1 a1 u2. The new
   * baseline is u1 a1 u2, and the result is u1 u2 x. So the next `editsIn` finds the same two edits again.
   * @param {Message[]} logged the new messages. The caller can have mixed in objects of the frontend's list
   * @param {Edits} edits
   */
  show(logged, edits) {
    // Unsent edits must stay edits. So a message that the frontend has added stays out of the baseline, and any other
    // of its objects keeps its old gist.
    const frontendObjects = new Set(edits.shown);
    const given = logged.filter((message) => !(frontendObjects.has(message) && edits.added.has(message.id)));
    const before = this.#gists;
    this.#gists = new Map(
      given.map((message) => [message.id, frontendObjects.has(message) ? before.get(message.id) : gistOf(message)]),
    );
    // A removed message keeps an entry, so that `editsIn` finds the removal again.
    for (const id of edits.removed) if (!this.#gists.has(id)) this.#gists.set(id, undefined);
    return edits.apply(given);
  }

  /**
   * Makes the messages of a request the new baseline. It returns a function that undoes this if the request fails.
   *
   * For example, the baseline is u1 a1 u2 a2. The user edits u1, so the request has only u1', and it fails. `undo()`
   * would restore all four messages, and a1, u2 and a2 would then count as removed. `undo("u1")` leaves only u1' in the
   * baseline, so those three count as messages that the frontend has not got yet.
   * @param {Message[]} messages
   * @returns {(lastId?: string) => void} the undo. With `lastId`, it restores the baseline only up to that message, so
   *   the next request does not count the later ones as removed
   */
  reset(messages) {
    const before = this.#gists;
    // A reply that still streams, or whose stream has broken off, gets no gist.
    const isOpen = (/** @type {Message} */ { id, role, parts }) =>
      role === "assistant" && (before.has(id) ? !before.get(id) : parts.length === 0);
    const sent = new Map(messages.map((message) => [message.id, isOpen(message) ? undefined : gistOf(message)]));
    this.#gists = new Map(sent);
    return (lastId) => {
      // There are three baselines here: `before` the request, as `sent`, and `now`. What has changed since the request,
      // for example through a watcher, is newer than `before`, and is not undone.
      // So the ids of `before` come back, up to `lastId`. Each gets its old gist, unless it is `lastId` or has changed
      // since the request. Then the messages that have arrived since the request are added.
      const now = this.#gists;
      const ids = [...before.keys()];
      const kept = lastId !== undefined && before.has(lastId) ? ids.slice(0, ids.indexOf(lastId) + 1) : ids;
      const restoredGist = (/** @type {string} */ id) => {
        const keepsCurrent = id === lastId || now.get(id) !== sent.get(id);
        return keepsCurrent ? now.get(id) : before.get(id);
      };
      this.#gists = new Map(kept.map((id) => [id, restoredGist(id)]));
      for (const [id, gist] of now) if (!sent.has(id) && !this.#gists.has(id)) this.#gists.set(id, gist);
    };
  }

  /**
   * Records that the SDK is writing a reply, so that its changes do not count as edits.
   * @param {string} id
   * @param {boolean} [isShown] whether the frontend has it for certain
   */
  streaming(id, isShown) {
    if (isShown || this.#gists.has(id)) this.#gists.set(id, undefined);
  }

  /**
   * Records that a reply is complete, so that later changes count as edits again.
   * @param {Message} reply as the SDK has got it
   */
  streamed(reply) {
    if (this.#gists.has(reply.id)) this.#gists.set(reply.id, gistOf(reply));
  }
}

/** The differences between the messages of a frontend and its baseline. The sets have message ids. */
export class Edits {
  /** @type {Set<string>} */
  removed = new Set();
  /** @type {Set<string>} */
  changed = new Set();
  /** @type {Set<string>} */
  added = new Set();
  reordered = false;

  /** @param {Message[]} shown the messages of the frontend */
  constructor(shown) {
    this.shown = shown;
  }

  get size() {
    return this.removed.size + this.changed.size + this.added.size;
  }

  /**
   * Reports whether the frontend adds messages that the log lacks, other than a user message at the end of its list.
   * @param {Message[]} logged
   */
  addsHistoryTo(logged) {
    const known = new Set(logged.map(({ id }) => id));
    return this.shown.some(
      ({ id, role }, i) => this.added.has(id) && !known.has(id) && (role !== "user" || i < this.shown.length - 1),
    );
  }

  /**
   * Forgets the initial messages of the frontend, but not the new user messages at their end. In a thread that has
   * begun, the history replaces them.
   */
  dropInitial() {
    const end = this.shown.findLastIndex(({ role }) => role !== "user") + 1;
    for (const { id } of this.shown.slice(0, end)) this.added.delete(id);
  }

  /**
   * Adds the edits of a frontend that has no baseline, because it has loaded its messages by itself, for example with
   * `toUIMessages` on a server. They are compared with the log directly, from the first shared message up to the last.
   * The last one is excluded, because it can just be out of date.
   *
   * For example, the log is u1 a1 u2 a2 u3 a3, and the frontend has u2 u3 a3. The compared range is u2 a2 u3, so a2
   * counts as removed. u1 and a1 do not: the frontend may just not have loaded them.
   * @param {Message[]} logged
   */
  compare(logged) {
    // Without a baseline, every message of the frontend counts as added. `indexes` has their positions in the log.
    const indexes = logged.flatMap(({ id }, i) => (this.added.has(id) ? [i] : []));
    // If the frontend has got some of its messages from runlog, the baseline already covers it.
    const inBoth = logged.filter(({ id }) => this.shown.some((own) => own.id === id));
    if (indexes.length !== inBoth.length) return;
    for (const message of logged.slice(indexes[0], indexes.at(-1) ?? 0)) {
      const own = this.shown.find(({ id }) => id === message.id);
      if (!own) this.removed.add(message.id);
      else if (differs(gistOf(message), gistOf(own))) this.changed.add(message.id);
    }
  }

  /**
   * Returns a conversation with these edits. A message that stays as it is keeps its object. New messages at the end of
   * the frontend follow those of other tabs.
   * @param {Message[]} logged
   */
  apply(logged) {
    const own = new Map(this.shown.map((message) => [message.id, message]));

    // Apply the removals and the changes.
    let result = logged
      .filter(({ id }) => !this.removed.has(id))
      .map((message) => (this.changed.has(message.id) && own.get(message.id)) || message);
    const ids = new Set(result.map(({ id }) => id));

    // Fill the positions of the shared messages in the frontend's order. Messages of other tabs keep their positions.
    if (this.reordered) {
      const inOrder = [...own.keys()].flatMap((id) => result.find((message) => message.id === id) ?? []);
      result = result.map((message) => (own.has(message.id) && inOrder.shift()) || message);
    }

    // Insert each added message before the next message of the frontend that the result has, or else at the end.
    /**
     * The added messages before each message of the log.
     * @type {Map<string, Message[]>}
     */
    const before = new Map();
    const added = [];
    for (const message of this.shown) {
      if (ids.has(message.id)) before.set(message.id, added.splice(0));
      else if (this.added.has(message.id)) added.push(message);
    }
    return [...result.flatMap((message) => [...(before.get(message.id) ?? []), message]), ...added];
  }
}

/**
 * Applies a chunk to the parts of a reply, as the SDK does, but only to the fields that a gist needs.
 * @param {any[]} parts
 * @param {any} chunk
 */
export function addChunk(parts, chunk) {
  const { type, id, toolCallId } = chunk;
  if (type === "start-step") parts.push({ type: "step-start" });
  if (type === "reset-step") parts.length = parts.findLastIndex((part) => part.type === "step-start") + 1;
  if (type === "text-start") parts.push({ type: "text", id, text: "" });
  if (type === "text-delta") parts.findLast((part) => part.type === "text" && part.id === id).text += chunk.delta;
  if (type === "file") parts.push(chunk);
  if (type === "tool-input-available") {
    // If the last model call has this call already, the chunk repairs its input.
    const repaired = parts
      .slice(parts.findLastIndex((part) => part.type === "step-start") + 1)
      .find((part) => part.toolCallId === toolCallId);
    if (repaired) repaired.input = chunk.input;
    else parts.push({ toolCallId, input: chunk.input });
  }
  if (type === "tool-input-delta") {
    // runlog sends this chunk with a whole input, for example when an approver has edited the call.
    const edited = parts.findLast((part) => part.toolCallId === toolCallId);
    if (edited) edited.input = JSON.parse(chunk.inputTextDelta);
  }
  if (type === "tool-output-available")
    Object.assign(parts.findLast((part) => part.toolCallId === toolCallId) ?? {}, { output: chunk.output });
}

/**
 * Returns the gist of a message. Empty texts and other kinds of parts are ignored.
 * @param {Message} message
 * @returns {Gist}
 */
const gistOf = ({ role, parts }) => ({
  content: JSON.stringify([
    role,
    ...parts.flatMap(({ type, text, url }) => {
      if (type === "text") return text || [];
      return (type === "file" && url) || [];
    }),
  ]),
  calls: parts
    .filter(({ toolCallId }) => toolCallId !== undefined)
    .map(({ toolCallId, input, output }) => ({
      // Without the suffix, such as `--2`, that a transcript adds to a reused id.
      id: asSent(toolCallId),
      input: JSON.stringify(input),
      output: JSON.stringify(output),
    })),
});

/**
 * Reports whether the frontend's gist (`own`) differs from the baseline's (`given`). An approval or the first output of
 * a tool call does not count as an edit.
 * @param {Gist} given
 * @param {Gist} own
 */
function differs(given, own) {
  // An input or output that the baseline lacks matches any value.
  const isKept = (/** @type {Gist["calls"][number]} */ { id, input, output }) =>
    own.calls.some(
      (call) => call.id === id && (input ?? call.input) === call.input && (output ?? call.output) === call.output,
    );
  return given.content !== own.content || !given.calls.every(isKept);
}
