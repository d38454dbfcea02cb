// Loads the moment with which the run view opens. A link from a search can name an old message, so the newest messages
// are not always enough.
import { messagesNeededFor } from "./search-hit.js";
import { momentAt } from "./at-offset.js";

/** How many messages the web UI has at first. */
export const initialMessages = 40;
export const allMessages = 1_000_000;

/**
 * Returns a moment with the newest messages, and older ones back to a wanted one.
 * @param {string} id
 * @param {number} offset
 * @param {string | null} wanted
 */
export async function momentWith(id, offset, wanted) {
  for (let maxMessages = initialMessages; ; maxMessages = Math.min(allMessages, 8 * maxMessages)) {
    const moment = await momentAt(id, offset, maxMessages);
    const needed = wanted === null ? 0 : messagesNeededFor(moment, wanted);
    if (needed === undefined && maxMessages < allMessages) continue;
    // Some earlier messages stay, for the context.
    const surplus = moment.messages.length - (needed ?? 0) - initialMessages;
    moment.omitted += moment.messages.splice(0, surplus).length;
    return moment;
  }
}
