// Loads the "moment" with which the run view opens: the run at an offset, with its 40 newest messages. A link from a
// search can name an older message. If that is the 100th from the end, the view opens with 140: back to that one, and
// 40 more for the context.
import { messagesNeededFor } from "./search-hit.js";
import { momentAt } from "./at-offset.js";

/** How many messages the web UI has at first. */
export const initialMessages = 40;
/** A limit that is high enough to stand for all messages. */
export const allMessages = 1_000_000;

/**
 * @param {string} id of the run
 * @param {number} offset
 * @param {string | null} wanted the id of the message that a link names
 */
export async function momentWithMessage(id, offset, wanted) {
  let maxMessages = initialMessages;
  for (;;) {
    const moment = await momentAt(id, offset, maxMessages);
    const needed = wanted === null ? 0 : messagesNeededFor(moment, wanted);
    const mayBeOlder = needed === undefined && maxMessages < allMessages;
    if (!mayBeOlder) return keepNewest(moment, (needed ?? 0) + initialMessages);
    maxMessages = Math.min(allMessages, 8 * maxMessages);
  }
}

/**
 * Removes all but the newest messages from a moment.
 * @param {import("./at-offset.js").Moment} moment
 * @param {number} count
 */
function keepNewest(moment, count) {
  const surplus = Math.max(0, moment.messages.length - count);
  moment.messages.splice(0, surplus);
  moment.omitted += surplus;
  return moment;
}
