// An app can save each reply as a row in its own database, and keeps only the save with the highest version
// (saved-reply.js). That version counts the runs that have written the reply. If retention has purged those runs, and
// the row is copied back into the log, the count would begin again, and the app would drop the later saves. So the copy
// stores a version from which they count on.
import { ordinalOf } from "../cluster/deleted-thread-check.js";
import { marked, markOf } from "./event-metadata.js";

/**
 * Stores an upper bound for a row's version in the last of the messages that continue the row.
 * @param {any[]} messages
 * @param {import("../types.js").Thread} thread
 */
export function withRowVersion(messages, { cursor }) {
  const last = messages.at(-1);
  if (!last) return messages;
  const runsOfThread = ordinalOf(cursor);
  const metadata = { ...last.metadata, ...marked({ ...markOf(last), rowVersion: runsOfThread }) };
  return [...messages.slice(0, -1), { ...last, metadata }];
}
