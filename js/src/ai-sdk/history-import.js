// With the option `fromTable`, an app keeps the messages of a chat as rows in its own database. This file copies the
// rows that the thread lacks into it, for example after a turn through another route, or after a purge. The rules are:
//
//   - Nothing is copied into a deleted thread, or one whose first run is deleted. A deletion after all runs were purged
//     leaves no trace.
//   - A row is left out if it is queued, is on another branch, or is covered by the newest summary.
//   - While user messages wait in the queue, rows are added only at the end. A later turn copies the others.
//   - If an old tab continues a reply, and the table has later rows, no run starts.
//   - A purged reply comes back as the app has saved it, so the model gets its redacted form.
//
// A row is a UI message. route-body-validation.js calls the three exported functions in this order:
//
//   1. `keptBefore` finds the messages of the log that stay. An edit replaces the others.
//   2. `missingRows` finds the rows to copy. Summaries, other branches and deletions matter only in this step.
//   3. `withRows` merges both. The size limit, and whether a new branch may begin, matter only in this step.
//
// These collections of UI messages go through the steps. In the example, u1 is a user message and a1 its reply. Turn 2
// went through another route, so only the table has it. The user now sends u4.
//
//   logged    the thread's branch                                     u1 a1       u3 a3
//   rows      the table, before the request's own message (`last`)    u1 a1 u2 a2 u3 a3
//   kept      step 1: the logged messages that stay                   u1 a1       u3 a3
//   lacking   step 2: the rows to copy                                      u2 a2
//   wanted    step 3: the conversation that the new run must have     u1 a1 u2 a2 u3 a3 u4
//
// `rewrite` (a `BranchRewrite`) has the thread's branch in two forms: `rewrite.branch` has its AG-UI messages, and
// `rewrite.logged` its UI messages. `rewrite.to(conversation)` writes nothing. It returns the input `messages` of a run
// that would produce that conversation. If that run must begin a new branch, it also returns the `branchPoint`.
//
// One special case occurs several times. If retention has purged the start of a turn, the log begins with the rest of a
// reply. Its real id was stored with the purged user message, so it has the fallback id `replyIdOf()`.
import { inputLimit } from "../client/attachment-size-check.js";
import { otherBranches } from "../cluster/branch-search.js";
import { wasDeleted } from "../cluster/deleted-thread-check.js";
import { readBranch } from "../cluster/history.js";
import { summaryType } from "../events.js";
import { fromUIMessage } from "./from-ui-messages.js";
import { replyIdOf, sourcedMessages, toUIMessages } from "./to-ui-messages.js";
/** @import { Nodes, Thread } from "../types.js" */

/** Room for the ids and the `resume` of a run's first event. */
const reservedBytes = 64 << 10;

const bytesOf = (/** @type {unknown} */ value) => new TextEncoder().encode(JSON.stringify(value)).length;

/**
 * Returns the rows that the thread lacks and that may be copied, by their ids. It begins with all rows, and drops:
 *   1. those that the branch or the queue has;
 *   2. those that the newest summary covers;
 *   3. all of them, if the thread was deleted;
 *   4. those on other branches, which an edit has left behind.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {import("./branch-rewrite.js").BranchRewrite} rewrite
 * @param {any[]} kept the logged messages that the request does not replace
 * @param {any[]} rows
 */
export async function missingRows(nodes, thread, rewrite, kept, rows) {
  const { branch, logged } = rewrite;
  const lacking = new Map(rows.map((row) => [row?.id, row]));
  const drop = (/** @type {any[]} */ messages) => messages.forEach((message) => lacking.delete(message?.id));
  // If the rows begin in the middle of the chat, their first reply can have got the fallback id. The log has that reply
  // under its real id, so do not copy it.
  if (kept.length > 0 && !lacking.has(kept[0].id)) lacking.delete(replyIdOf());
  // The checks that need a request come last, and run only while rows remain.
  drop(logged);
  for (const run of thread.queued ?? []) drop(toUIMessages(run.messages));
  if (lacking.size > 0) drop(await summarizedRows(nodes, thread, rewrite, kept, rows));
  if (lacking.size > 0 && (await wasDeleted(nodes, thread))) lacking.clear();
  if (lacking.size === 0) return lacking;
  for await (const other of otherBranches(nodes, thread, branch)) {
    drop(toUIMessages(other));
    if (lacking.size === 0) break;
  }
  return lacking;
}

/**
 * Returns the rows that the newest summary covers: those before its cut, which is the first message that it does not
 * replace. If that message is purged, all rows before the branch count as covered. Copying them would begin a new
 * branch, which would lose the summary.
 *
 * For example, the branch is u2 a2 u3 a3, the cut is u3, and the rows are u1 a1 u2 a2 u3 a3. Then `older` is u2 a2,
 * `newer` is u3 a3, and the result is u1 a1 u2 a2. So u1 and a1 are not copied, although the log lacks them.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {import("./branch-rewrite.js").BranchRewrite} rewrite
 * @param {any[]} kept
 * @param {any[]} rows
 */
async function summarizedRows(nodes, thread, rewrite, kept, rows) {
  const { branch } = rewrite;
  if (!branch.messages.some(({ activityType }) => activityType === summaryType)) return [];
  // Find the last run that stays. An edit loses the summaries of the runs that it replaces. If no run stays
  // (`newBranch`), no summary applies.
  const { branchPoint } = await rewrite.to(kept);
  if (branchPoint && "newBranch" in branchPoint) return [];
  // Read the branch as a model gets it, to find the summary that applies. One that an edit has copied does not apply.
  const short = await readBranch(nodes, thread, { runId: branchPoint?.parentRunId, summarized: true });
  const summary = short.messages.find(({ metadata }) => metadata?.[summaryType]);
  if (!summary) return [];
  const { before: cutId } = /** @type {any} */ (branch.messages.find(({ id }) => id === summary.id))?.content ?? {};
  // The cut names an AG-UI message, but rows have the ids of UI messages. So find the UI message that contains it.
  const sourced = [...sourcedMessages(branch)];
  const ids = sourced.map(([{ id }]) => id);
  const cutIndex = sourced.findIndex(([, sources]) => sources.some(({ id }) => id === cutId));
  const cut = Math.max(0, cutIndex);
  const older = new Set(ids.slice(0, cut));
  const newer = new Set(ids.slice(cut));
  // The covered rows end at the first row from after the cut. If there is none, they end with the last row from before
  // it.
  const firstNewer = rows.findIndex((row) => newer.has(row?.id));
  if (firstNewer >= 0) return rows.slice(0, firstNewer);
  const lastOlder = rows.findLastIndex((row) => older.has(row?.id));
  return rows.slice(0, lastOlder + 1);
}

/**
 * Returns the logged messages that a request does not replace. If the log is u1 a1 u3 a3, the cases are:
 *   - The log has the request's message, as when the user edits u3. The messages before it stay: u1 a1.
 *   - The user edits u2, which only the table has. The rows after it (`later`: a2 u3 a3) show its position. The
 *     logged messages before the first of those rows stay: u1 a1.
 *   - No later row is a reply. Those rows can be messages that other tabs have sent at the same time, and they replace
 *     nothing. All logged messages stay.
 * @param {any[]} logged
 * @param {any} last the user message of the request
 * @param {any[]} later the rows after it
 */
export function keptBefore(logged, last, later) {
  const isEdit = later.some((row) => row?.role === "assistant");
  const replaced = new Set(isEdit ? later.map((row) => row?.id) : []);
  const indexOfLast = logged.findIndex(({ id }) => id === last.id);
  if (indexOfLast >= 0) return logged.slice(0, indexOfLast);
  const firstReplaced = logged.findIndex(({ id }) => replaced.has(id));
  const kept = firstReplaced < 0 ? logged : logged.slice(0, firstReplaced);
  const isOnlyRestOfPurgedReply = isEdit && kept.length === 1 && kept[0].id === replyIdOf();
  return isOnlyRestOfPurgedReply ? [] : kept;
}

/**
 * Returns the conversation up to a request's last message, with the missing rows merged in. The steps are:
 *   1. Merge the rows (`added`: those of `lacking` that have content) with `kept`, regardless of size. That is `all`.
 *   2. Find `start`, the index from which on `all` fits into one input. Added rows before it are left out. Logged
 *      messages are not.
 *   3. An added row before `endOfKept`, the index after the last logged message, needs a new branch. Begin one if
 *      `mayBranch` allows it and its input fits. Otherwise leave those rows out, too.
 *   4. Remove the rest of a purged reply, if its whole row has been added.
 *
 * In the example at the top, `all` is u1 a1 u2 a2 u3 a3 u4, `start` is 0, and `endOfKept` is 6. With a new branch, the
 * result is `all`. Without one, it is u1 a1 u3 a3 u4.
 * @param {import("./branch-rewrite.js").BranchRewrite} rewrite
 * @param {{ kept: any[], rows: any[], lacking: Map<string, any>, last: any, body: unknown, mayBranch: boolean }}
 *   request
 */
export async function withRows(rewrite, { kept, rows, lacking, last, body, mayBranch }) {
  // An empty reply leaves nothing in the log, so each turn would copy it again.
  const added = new Set([...lacking.values()].filter((row) => toUIMessages(fromUIMessage(row)).length > 0));
  const all = [...insertRows(kept, rows, added), last];
  const room = inputLimit - reservedBytes - bytesOf(body);
  // Returns the conversation without the added rows before an index.
  const withRowsFrom = (/** @type {number} */ start) => all.filter((message, i) => i >= start || !added.has(message));
  const start = firstThatFits(all, room);
  const endOfKept = all.indexOf(kept.at(-1)) + 1;
  // A row in the middle begins a new branch, which can need copies of earlier messages, too.
  const beginsBranch =
    mayBranch &&
    all.slice(start, endOfKept).some((message) => added.has(message)) &&
    bytesOf((await rewrite.to(withRowsFrom(start))).messages) <= room;
  // Without a new branch, rows can only be added after the logged messages.
  const wanted = withRowsFrom(beginsBranch ? start : Math.max(start, endOfKept));
  // Removing the rest of a purged reply needs a new branch, too. That is cheap if one begins anyway, or if the log has
  // nothing else.
  const mayRemoveFirst = mayBranch && (beginsBranch || kept.length === 1);
  return mayRemoveFirst ? withoutRestOfReply(wanted, kept, rows) : wanted;
}

/**
 * Removes the rest of a purged reply from the start of a conversation, if the whole reply has been copied from the
 * table. Otherwise the conversation would have that text twice.
 *
 * For example, the log is `rest` u2 a2, where `rest` is the end of a1. The merge has given u1 a1 `rest` u2 a2 u3.
 * `copied` is what precedes the second logged message: u1 a1. It has a reply, so the result is u1 a1 u2 a2 u3.
 * @param {any[]} wanted
 * @param {any[]} logged
 * @param {any[]} rows
 */
function withoutRestOfReply(wanted, [first, second], rows) {
  if (first?.id !== replyIdOf() || rows.some((row) => row?.id === first.id)) return wanted;
  const others = wanted.filter((message) => message !== first);
  const copied = second ? others.slice(0, others.indexOf(second)) : others;
  return copied.some(({ role }) => role === "assistant") ? others : wanted;
}

/**
 * Puts each added row before the next row that the log has. So a reply without a row stays behind its user message.
 * Added rows after the last such row go to the end. For example, the log u1 a1 u3 and the rows u1 u2 u3 u4 give
 * u1 a1 u2 u3 u4.
 * @param {any[]} logged
 * @param {any[]} rows
 * @param {Set<any>} added
 */
function insertRows(logged, rows, added) {
  const ids = new Set(logged.map(({ id }) => id));
  /** The added rows since the last row that the log has. */
  const waiting = [];
  // If the log begins with the rest of a purged reply, the first rows go before that rest.
  const beginsWithRest = logged[0]?.id === replyIdOf();
  /**
   * The rows to insert before each logged message, by its id.
   * @type {Map<string, any[]>}
   */
  const before = new Map();
  for (const row of new Set(rows)) {
    if (added.has(row)) waiting.push(row);
    else if (ids.has(row?.id) && !before.has(row.id)) {
      const nextId = before.size === 0 && beginsWithRest ? logged[0].id : row.id;
      before.set(nextId, waiting.splice(0));
    }
  }
  return [...logged.flatMap((message) => [...(before.get(message.id) ?? []), message]), ...waiting];
}

/**
 * Returns the index of the oldest user message from which on all messages fit into `room` bytes, or 0 if all fit.
 * @param {any[]} messages
 * @param {number} room
 */
function firstThatFits(messages, room) {
  let start = messages.length;
  for (let i = messages.length - 1; i >= 0; i--) {
    room -= bytesOf(fromUIMessage(messages[i]));
    if (room < 0) return start;
    if (messages[i].role === "user") start = i;
  }
  return 0;
}
