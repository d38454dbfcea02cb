// Validates the body that a frontend has posted to an app's chat route. The route uses its own key, which the cluster
// trusts. So the limits that the cluster would apply to a frontend's ticket are applied here.
//
// The body is `{ id, messages }`, or `{ id, messages, message }` with the new message apart. Three options of the route
// say how to read it:
//   - `trusted`: the sender may write system messages and replies, and may decide on restricted interrupts.
//   - `fromTable`: the earlier messages are rows of the app's database. Those that the thread lacks are copied into it.
//   - `fromPage`: the earlier messages are the frontend's list. The new message follows its end, even on an older
//     branch.
import { isRestricted } from "../conversation/interrupt-options.js";
import { keptBefore, missingRows, withRows } from "./history-import.js";
import { replyIdOf, withReplyId, sameCall } from "./to-ui-messages.js";

/** A mistake of the frontend. It becomes an HTTP response with this status and message. */
export class Refusal extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

const isName = (/** @type {unknown} */ value) => typeof value === "string" && value !== "";
const isValidPart = (/** @type {any} */ part) =>
  isName(part?.type) &&
  (part.type !== "text" || typeof part.text === "string") &&
  (part.type !== "file" || isName(part.url)) &&
  (part.toolCallId === undefined || (isName(part.toolCallId) && isName(part.state)));
const isMessage = (/** @type {any} */ message) =>
  isName(message?.id) && Array.isArray(message.parts) && message.parts.every(isValidPart);
const isInstruction = (/** @type {any} */ message) => ["system", "developer"].includes(message?.role);
const isTurn = (/** @type {any} */ message) => ["user", "assistant"].includes(message?.role);

/**
 * Converts a posted body into a request for chat-request-to-run.js. Only the last message is sent. Without `fromTable`
 * and `fromPage`, the earlier ones are used only to fill an empty thread.
 *
 * `given` has all posted messages, and is split at the first copy of its `last` one. For example, the table has
 * u1 a1 u2 a2 u3 a3, and the user edits u2. The app posts those rows, followed by the new u2. Then `earlier` is u1 a1,
 * `last` is the new u2, and `later` is a2 u3 a3. For a new message, `later` is empty.
 * @param {import("../types.js").Nodes} nodes
 * @param {any} posted
 * @param {import("../../ai-sdk.js").ChatResponseOptions} options
 * @returns {import("./chat-request-to-run.js").ChatRequest}
 */
export function requestOf(nodes, posted, { answerId, trusted, fromTable, fromPage, body, onBusy }) {
  if (fromPage && (fromTable || posted?.message)) {
    throw new TypeError(
      `runlog: fromPage needs the frontend's whole list as messages, so it cannot be used with ${fromTable ? "fromTable" : "message"}`,
    );
  }
  const given = messagesOf(posted).filter((message) => trusted || !isInstruction(message));
  if (!isName(posted?.id) || !isTurn(given.at(-1)) || !isMessage(given.at(-1))) {
    throw new Refusal(400, "The request needs an id, and UI messages that end with one of the user or the assistant.");
  }
  const last = withReplyId(given.at(-1), answerId);
  // The app's table can have the last message, too. So the earlier ones end at its first copy.
  const firstCopy = given.findIndex((message) => message?.id === last.id);
  const earlier = given.slice(0, firstCopy);
  const later = given.slice(earlier.length + 1).filter((message) => message?.id !== last.id);
  const decides = (/** @type {string} */ id) =>
    last.parts.some((/** @type {any} */ { approval }) => approval?.id === id && approval.approved !== undefined);
  /** Returns the last message as the log may get it. An untrusted frontend cannot write the content of a reply. */
  function checkedLast() {
    if (trusted || last.role === "user") return last;
    const stored = given[earlier.length];
    const isOnlyPosted = posted.message && earlier.length === given.length - 1;
    if (!isMessage(stored) || isOnlyPosted) throw new Refusal(400, "The earlier messages lack this reply.");
    return withDecisions(stored, last);
  }
  return {
    chatId: posted.id,
    messages: [last],
    // If `messages` are the table's rows, the app can pass the frontend's list in the field `posted`.
    shown: [posted.posted ?? earlier].flat().filter(isMessage),
    endIn: fromPage ? (logged) => endInLog(logged, earlier) : undefined,
    // `oldChat` returns the messages that an empty thread imports.
    oldChat: fromTable || earlier.length === 0 ? undefined : () => [...checked(earlier), checkedLast()],
    // Checks the request against the log. With `fromTable`, it also merges the missing rows into the conversation.
    async edit(logged, thread, rewrite) {
      if ([...logged, ...given].some((message) => message?.id === last.id && message.role !== last.role))
        throw new Refusal(400, "A message with another role has this id.");
      const decidesRestricted = () =>
        thread.interrupts.some(
          ({ interruptId, interrupt, status }) =>
            status === "pending" && isRestricted(interrupt) && decides(interruptId),
        );
      if (!trusted && decidesRestricted()) {
        throw new Refusal(403, "A decision for this interrupt needs the permission write.");
      }
      if (!fromTable) return logged;
      // The import has three steps (history-import.js): find the logged messages that stay (`kept`), find the rows that
      // the thread lacks (`lacking`), and merge both. Each return of `kept` means that no row is copied.
      const kept = last.role === "user" ? keptBefore(logged, last, later) : logged;
      if (earlier.length === 0) return kept;
      const isReply = last.role === "assistant";
      if (isReply && later.some(isTurn)) return kept; // the chat has gone on without this tab
      const lacking = await missingRows(nodes, thread, rewrite, kept, isReply ? [...earlier, last] : earlier);
      // An approval must stay on the branch of its interrupt. So rows are copied for a reply only if the log lacks it.
      const needsImport = isReply ? lacking.has(last.id) : lacking.size > 0;
      if (!needsImport) return kept;
      if (isReply) lacking.delete(last.id);
      checked([...lacking.values()]);
      // A new branch would lack the replies to the queued messages.
      const mayBranch = !thread.queued?.length && (onBusy !== "enqueue" || !thread.activeRun);
      return withRows(rewrite, { kept, rows: earlier, lacking, last: checkedLast(), body, mayBranch });
    },
  };
}

/**
 * Returns the index after the last message that a frontend shows, or nothing if the log lacks it. A reply that has
 * failed or was stopped can be empty. Then only its user message has its id.
 * @param {any[]} logged
 * @param {any[]} shown
 */
function endInLog(logged, shown) {
  if (shown.length === 0) return 0;
  const id = shown.at(-1)?.id;
  const at = logged.findLastIndex(
    (message) => message.id === id || (message.role === "user" && replyIdOf(message) === id),
  );
  return at < 0 ? undefined : at + 1;
}

/**
 * Returns the messages, or throws if one of them is not a valid UI message.
 * @param {any[]} messages that the log will get
 */
function checked(messages) {
  for (const message of messages) {
    const isValid = isMessage(message) && (isTurn(message) || isInstruction(message));
    if (!isValid)
      throw new Refusal(400, `The earlier message with the id ${JSON.stringify(message?.id)} is no UI message.`);
  }
  return messages;
}

/**
 * Returns the messages of a request, each with a usable id. A table can number its rows, so numbers become strings. By
 * default the SDK saves each reply with the id "", so such a reply gets an id derived from the message before it.
 *
 * For example, the ids 7, "" become "7", "7-answer". If that reply is also posted as `message`, it directly follows its
 * own row (`repeatsRow`), and gets the same id.
 * @param {any} posted
 */
function messagesOf(posted) {
  const given = [posted?.messages ?? [], posted?.message ?? []].flat();
  /** @type {any[]} */
  const named = [];
  for (const [i, message] of given.entries()) {
    const repeatsRow = posted.message && i === given.length - 1 && given[i - 1]?.id === "";
    if (["number", "bigint"].includes(typeof message?.id)) {
      named.push({ ...message, id: String(message.id) });
    } else if (message?.id === "" && message.role === "assistant") {
      const previous = named[i - 1];
      named.push({ ...message, id: repeatsRow ? previous.id : replyIdOf(previous) });
    } else {
      named.push(message);
    }
  }
  return named;
}

/**
 * Returns a reply from the app's table. A frontend can only add the approvals and outputs that its calls wait for.
 * @param {any} stored
 * @param {any} posted
 */
const withDecisions = (stored, posted) => ({
  ...stored,
  parts: stored.parts.map((/** @type {any} */ part) => {
    const { state, approval, output, errorText } = (part.toolCallId && sameCall(posted.parts, part)) ?? {};
    if (part.state === "approval-requested" && state === "approval-responded") return { ...part, state, approval };
    const addsOutput = part.state === "input-available" && ["output-available", "output-error"].includes(state);
    return addsOutput ? { ...part, state, output, errorText } : part;
  }),
});
