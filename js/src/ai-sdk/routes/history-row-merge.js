// With the option `fromTable`, an app keeps the UI messages of a chat as rows in its own database. This file merges
// the rows that the thread lacks (missing-history-rows.js) with the messages of the log. The result is the conversation
// that the next run must have.
//
// In this example, u1 is a user message and a1 its reply. Only the table has turn 2, and the user now sends u4:
//
//   table     u1 a1 u2 a2 u3 a3
//   log       u1 a1       u3 a3
//   result    u1 a1 u2 a2 u3 a3 u4
//
// Retention deletes ("purges") the oldest runs of a thread. Their replies then come from the table, as the app has
// saved them. So if the app saves redacted replies, the model gets that form. Several runs can write one reply, so the
// log can then begin with the *rest* of a reply whose start is purged.
import { inputLimit } from "../../client/attachment-size-check.js";
import { fromUIMessage } from "../messages/from-ui-messages.js";
import { isRestOfPurgedReply, withoutRestOfReply } from "../replies/purged-reply-rest.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
/** @import { BranchRewrite } from "../requests/branch-rewrite.js" */

/** Room for the ids and the `resume` of a run's first event. */
const reservedBytes = 64 << 10;

const bytesOf = (/** @type {unknown} */ value) => new TextEncoder().encode(JSON.stringify(value)).length;

/**
 * Returns the conversation up to a request's last message, with the missing rows merged in. It leaves out old rows that
 * do not fit into the input of a run. The log is append-only, so a row before a logged message needs a new branch. If
 * none can begin, such rows are left out, too.
 * @param {BranchRewrite} rewrite `rewrite.to(conversation)` returns the input of a run that makes the log equal to that
 *   conversation. It writes nothing
 * @param {object} request
 * @param {any[]} request.kept the logged messages that the request does not replace
 * @param {any[]} request.rows the rows before the last message
 * @param {Map<string, any>} request.missing the rows that the thread lacks
 * @param {any} request.last
 * @param {unknown} request.body further input of the run, which also needs room
 * @param {boolean} request.mayBranch false if the request uses the thread's queue
 */
export async function withRows(rewrite, { kept, rows, missing, last, body, mayBranch }) {
  const added = new Set([...missing.values()].filter(hasContent));
  const merged = [...insertRows(kept, rows, added), last];
  /** Returns the merged conversation without the added rows before an index. */
  const withRowsFrom = (/** @type {number} */ start) =>
    merged.filter((message, i) => i >= start || !added.has(message));

  // The rows before `firstFitting` do not fit into the input of a run.
  const room = inputLimit - reservedBytes - bytesOf(body);
  const firstFitting = firstThatFits(merged, room);

  // The rows before `afterLogged`, like u2 and a2, need a new branch. Its input also has copies of logged messages,
  // like u3 and a3, so the size is checked again.
  const afterLogged = merged.indexOf(kept.at(-1)) + 1;
  const wantsBranch = mayBranch && merged.slice(firstFitting, afterLogged).some((message) => added.has(message));
  const branchInput = wantsBranch ? await rewrite.to(withRowsFrom(firstFitting)) : undefined;
  const beginsBranch = branchInput !== undefined && bytesOf(branchInput.messages) <= room;
  const firstRow = beginsBranch ? firstFitting : Math.max(firstFitting, afterLogged);
  const conversation = withRowsFrom(firstRow);

  // After a purge, the log can begin with the rest of a reply, which the rows now repeat. Removing that rest needs a
  // new branch, too. That is cheap if one begins anyway, or if the log has nothing else.
  const mayRemoveRest = mayBranch && (beginsBranch || kept.length === 1);
  return mayRemoveRest ? withoutRestOfReply(conversation, kept, rows) : conversation;
}

/**
 * An empty reply leaves nothing in the log, so each turn would copy it again.
 * @param {any} row
 */
const hasContent = (row) => toUIMessages(fromUIMessage(row)).length > 0;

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
  const unplaced = [];
  /**
   * The rows to insert before each logged message, by its id.
   * @type {Map<string, any[]>}
   */
  const rowsBefore = new Map();
  for (const row of new Set(rows)) {
    if (added.has(row)) unplaced.push(row);
    else if (ids.has(row?.id) && !rowsBefore.has(row.id)) {
      // The rest of a purged reply matches no row, but is newer than the purged rows. So the first rows go before it.
      const goesToStart = rowsBefore.size === 0 && isRestOfPurgedReply(logged[0]);
      const nextId = goesToStart ? logged[0].id : row.id;
      rowsBefore.set(nextId, unplaced.splice(0));
    }
  }
  return [...logged.flatMap((message) => [...(rowsBefore.get(message.id) ?? []), message]), ...unplaced];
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
  // If only the rest of a purged reply would stay before the edit, drop it. Strict models reject such a prompt.
  if (isEdit && kept.length === 1 && isRestOfPurgedReply(kept[0])) return [];
  return kept;
}
