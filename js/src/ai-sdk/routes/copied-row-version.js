// An app can save each reply as a row in its own database, and keeps only the save with the highest version
// (saved-reply.js). The version is the number of runs that have written the reply.
//
// Suppose that a row has version 2, retention purges its runs, and the row is copied back into the log. The next run
// that continues the reply would count from 1 again, so the app would drop its save. To prevent that, the copy stores a
// `rowVersion` of at least 2, which is added to the count.
import { ordinalOf } from "../../cluster/deleted-thread-check.js";
import { asSdkMetadata, sdkFieldsOf } from "../messages/event-metadata.js";

/**
 * Takes the messages with which a row comes back into the log, and returns them with a `rowVersion` in the last one.
 * @param {any[]} messages
 * @param {import("../../types.js").Thread} thread
 */
export function withRowVersion(messages, { cursor }) {
  const last = messages.at(-1);
  if (!last) return messages;
  // The row's real version is not known here. But it cannot exceed the number of runs that the thread has ever had,
  // which is part of the thread's cursor.
  const runsOfThread = ordinalOf(cursor);
  const metadata = { ...last.metadata, ...asSdkMetadata({ ...sdkFieldsOf(last), rowVersion: runsOfThread }) };
  return [...messages.slice(0, -1), { ...last, metadata }];
}
