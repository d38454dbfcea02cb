// The changes that a frontend has made to its messages with `setMessages`. edit-baseline.js finds them, and this
// file applies them to the messages of the log, in a three-way merge.
//
// For example, u1 is a user message and a1 its reply. The frontend changes a1, removes turn 2, and adds u4. Meanwhile
// another tab has added turn 3, which stays:
//
//   baseline   u1 a1  u2 a2                what the frontend was last given
//   shown      u1 a1'             u4       what it has now
//   logged     u1 a1  u2 a2 u3 a3
//   result     u1 a1'       u3 a3 u4
import { fingerprintOf, differs } from "../transport/message-fingerprint.js";
/** @import { Message } from "../transport/message-fingerprint.js" */

/** The differences between the messages of a frontend and its baseline. The sets have message ids. */
export class FrontendEdits {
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
   * Returns a conversation with these edits. A message that stays as it is keeps its object. New messages at the end of
   * the frontend follow those of other tabs.
   * @param {Message[]} logged
   */
  apply(logged) {
    const shownById = new Map(this.shown.map((message) => [message.id, message]));
    const edited = logged
      .filter(({ id }) => !this.removed.has(id))
      .map((message) => (this.changed.has(message.id) && shownById.get(message.id)) || message);
    return this.#withAdded(this.reordered ? inOrderOf(shownById, edited) : edited);
  }

  /**
   * Inserts each added message before the next message of the frontend that the list has, or else at the end.
   * @param {Message[]} messages
   */
  #withAdded(messages) {
    const ids = new Set(messages.map(({ id }) => id));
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
    return [...messages.flatMap((message) => [...(before.get(message.id) ?? []), message]), ...added];
  }
}

/**
 * Sorts the messages that the frontend has into its order. Messages of other tabs keep their positions.
 * @param {Map<string, Message>} shownById
 * @param {Message[]} messages
 */
function inOrderOf(shownById, messages) {
  const sorted = [...shownById.keys()].flatMap((id) => messages.find((message) => message.id === id) ?? []);
  return messages.map((message) => (shownById.has(message.id) && sorted.shift()) || message);
}

/**
 * Reports whether the frontend adds messages that the log lacks, other than a user message at the end of its list.
 * @param {FrontendEdits} edits
 * @param {Message[]} logged
 */
export function addsHistoryTo(edits, logged) {
  const known = new Set(logged.map(({ id }) => id));
  return edits.shown.some(
    ({ id, role }, i) => edits.added.has(id) && !known.has(id) && (role !== "user" || i < edits.shown.length - 1),
  );
}

/**
 * An app can give a chat initial messages, such as a greeting. They look added, but in a thread that has begun, the
 * history replaces them. This removes them from `added`. The user messages at the end are new, and stay.
 * @param {FrontendEdits} edits
 */
export function dropInitial(edits) {
  const end = edits.shown.findLastIndex(({ role }) => role !== "user") + 1;
  for (const { id } of edits.shown.slice(0, end)) edits.added.delete(id);
}

/**
 * Adds the edits of a frontend that has no baseline, because it has loaded its messages by itself, for example with
 * `toUIMessages` on a server. They are compared with the log directly, from the first shared message up to the last.
 * The last one is excluded, because it can just be out of date.
 *
 * For example, the log is u1 a1 u2 a2 u3 a3, and the frontend has u2 u3 a3. The compared range is u2 a2 u3, so a2
 * counts as removed. u1 and a1 do not: the frontend may just not have loaded them.
 * @param {FrontendEdits} edits
 * @param {Message[]} logged
 */
export function compareWithLog(edits, logged) {
  // Without a baseline, every message of the frontend counts as added.
  const addedIndexes = logged.flatMap(({ id }, i) => (edits.added.has(id) ? [i] : []));
  // A shared message that does not count as added is in a baseline. Then the edits are known already.
  const inBoth = logged.filter(({ id }) => edits.shown.some((shown) => shown.id === id));
  if (addedIndexes.length !== inBoth.length) return;
  for (const message of logged.slice(addedIndexes[0], addedIndexes.at(-1) ?? 0)) {
    const shown = edits.shown.find(({ id }) => id === message.id);
    if (!shown) edits.removed.add(message.id);
    else if (differs(fingerprintOf(message), fingerprintOf(shown))) edits.changed.add(message.id);
  }
}
