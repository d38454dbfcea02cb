// Loads the "moment" with which the run view opens: the run at an offset, with its newest messages. A link from a
// search can name an old message, so the newest messages are not always enough.
import { messagesNeededFor } from "./search-hit.js";
import { momentAt } from "./at-offset.js";

/** How many messages the web UI has at first. */
export const initialMessages = 40;
/** A limit that is high enough to stand for all messages. */
export const allMessages = 1_000_000;

/**
 * Returns a moment with the newest messages, and older ones back to a wanted one. It asks for eight times as many
 * messages each time, until it has that one or there are no older ones.
 * @param {string} id of the run
 * @param {number} offset
 * @param {string | null} wanted the id of a message
 */
export async function momentWithMessage(id, offset, wanted) {
  for (let maxMessages = initialMessages; ; maxMessages = Math.min(allMessages, 8 * maxMessages)) {
    const moment = await momentAt(id, offset, maxMessages);
    // The number of messages from the wanted one to the end. It is undefined if more must be loaded to find that one.
    const needed = wanted === null ? 0 : messagesNeededFor(moment, wanted);
    if (needed === undefined && maxMessages < allMessages) continue;
    // Up to initialMessages earlier messages stay, for the context. A negative surplus removes nothing.
    const surplus = moment.messages.length - (needed ?? 0) - initialMessages;
    moment.omitted += moment.messages.splice(0, surplus).length;
    return moment;
  }
}
