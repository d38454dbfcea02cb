// Where the model gets another request with runlog, on purpose.
/** @import { Move } from "./play.js" */

/**
 * @typedef {Object} Difference
 * @property {string} when
 * @property {string} result
 * @property {boolean} [isCommon] docs/reference/adapters.md has it as a row. For the others, it links to this file
 * @property {string[]} [only] the frontends that have it. The default is all
 * @property {Move[]} [proof] moves after which the next request must differ
 * @property {string[]} [fields] of the library's request, which do not reach the host as they are
 * @property {Move["action"][]} [notDrawn]
 * @property {(move: Move, earlier: Move[]) => boolean} [causedBy] finds the moves that a story leaves out
 * @property {RegExp} [ignored] the messages that are not compared
 * @property {RegExp} [ignoredResult] the results that are not compared, nor are their calls
 */

/**
 * Reports whether the moves open a form, replace some turns, and then return to an older version.
 * @param {Move[]} moves
 */
function mayHaveRestoredForm(moves) {
  const opened = moves.findIndex(({ end }) => end === "open form");
  const returned = moves.findLastIndex(({ action }) => action === "older version");
  if (opened < 0 || returned < 0) return false;
  return moves.slice(opened + 1, returned).some(({ action }) => /regenerate|edit|older version/.test(action));
}

/** @type {Difference[]} */
export const differences = [
  {
    when: "the user reloads during a reply", // `User` lets the library alone finish that reply first
    result: "The reply goes on, and the model gets all of it later",
    isCommon: true,
  },
  {
    // `User` saves no choice for the library alone
    when: "the user chooses an older version or takes a message back, and reloads before the next message",
    result: "The change is lost. The tab and the model get the newest branch",
  },
  {
    // Only a user message removes turns, because an output can come from a tab that has missed them.
    when: "the user returns to an older version, and then sends only a tool's output",
    result: "The model still gets the later turns",
    only: ["useChat with fromPage", "AG-UI"],
    proof: [
      { action: "send", end: "open form" },
      { action: "send" },
      { action: "older version" },
      { action: "late output" },
    ],
    causedBy: ({ action }, earlier) => action === "late output" && earlier.at(-1)?.action === "older version",
  },
  {
    when: "the user switches to an older branch, and then sends only the output for one of its calls",
    result: "No reply comes. Send the output together with a user message",
    only: ["assistant-ui"],
    causedBy: ({ action }, earlier) => action === "late output" && earlier.at(-1)?.action === "older version",
  },
  {
    when: "the user takes a stopped message back, and then sends only a tool's output",
    result: "The model still gets that message",
    only: ["assistant-ui"],
    proof: [{ action: "send", end: "open form" }, { action: "send", end: "early stop" }, { action: "late output" }],
    causedBy: ({ action }, earlier) => action === "late output" && earlier.at(-1)?.end === "early stop",
  },
  {
    when: "the user continues an older version that brings back an open call of the frontend",
    result: "That call is a copy, so it shows an error, and takes no [late output](#late-outputs)",
    only: ["useChat with chatTransport"],
    causedBy: ({ action }, earlier) => action.startsWith("late output") && mayHaveRestoredForm(earlier),
  },
  {
    when: "the model fails in the middle of a reply",
    result: "The partial reply is withdrawn, so the model does not get it",
    isCommon: true,
    // TanStack AI drops it, too
    only: ["useChat with fromTable", "useChat with fromPage", "useChat with chatTransport", "assistant-ui", "AG-UI"],
    proof: [{ action: "send", end: "late failure" }],
    ignored: /<breaks off/,
  },
  {
    when: "the frontend removes or rewrites a message, and keeps the later turns",
    result: "The model still gets the logged message",
    isCommon: true,
    only: ["useChat with fromTable", "useChat with fromPage", "assistant-ui", "TanStack AI", "AG-UI"],
    proof: [{ action: "send" }, { action: "send" }, { action: "remove the first turn" }],
  },
  {
    when: "the frontend removes only the last reply, and that reply has called a tool",
    result: "The model still gets the reply, so that it does not repeat the call",
    only: ["TanStack AI", "AG-UI"],
    proof: [{ action: "send", end: "tool" }, { action: "remove the last reply" }],
  },
  {
    when: "the frontend calls `sendMessage()` without arguments after a text reply",
    result: "Nothing happens. Send a user message",
    only: ["useChat with fromTable", "useChat with fromPage", "useChat with chatTransport"],
  },
  {
    when: "the user writes while a tool of the frontend has no output",
    result:
      "Until the output comes, the model gets the call with an error. `ignoreIncompleteToolCalls` would leave it out",
    isCommon: true,
    only: ["useChat with fromTable", "useChat with fromPage", "useChat with chatTransport", "assistant-ui"],
    proof: [{ action: "send", end: "open form" }],
    ignoredResult: /This call has no result/,
  },
  {
    when: "the user sends a message in place of an approval", // no move asks for an approval
    result: "The model gets a denial, and not the error text of assistant-ui",
    only: ["assistant-ui"],
  },
  {
    when: "an edit has a new id, or the user returns to an older version",
    result: "The message follows the last row of your table. Use `fromPage` instead",
    only: ["useChat with fromTable"],
    proof: [{ action: "send" }, { action: "edit with a new id" }],
    notDrawn: ["edit with a new id", "older version"],
  },
  {
    // No request is rejected.
    when: "the message before the new one is not in the log, for example after a rejected edit",
    result:
      "The new message follows the newest branch, so the model still gets the replaced messages. Remove a rejected message from the list",
    only: ["useChat with fromPage", "assistant-ui"],
  },
  {
    when: "another tab has edited the chat, and this tab sends a new message", // `User` has one tab
    result: "The message follows the newest branch, which this tab shows after a reload",
    only: ["TanStack AI", "AG-UI"],
  },
  {
    when: "the list has a `system` or `developer` message",
    result: "It is not sent. Put the text into `forwardedProps`, and let the host decide",
    isCommon: true,
    only: ["TanStack AI", "AG-UI"],
  },
  {
    when: "the frontend adds an assistant message after the first run",
    result:
      "The model does not get it. Only an empty thread takes a greeting or an old chat, without its calls that lack a result",
    only: ["TanStack AI", "AG-UI"],
  },
  {
    when: "the frontend sends a result for a call that waits for approval, or whose run was stopped or has failed",
    result: "The result is ignored",
    only: ["AG-UI"],
  },
  {
    when: "the user changes `state`",
    result:
      "The host gets it in `run.input.state`. The thread keeps it only if the host [accepts it](../howto/chat.md#shared-state)",
    isCommon: true,
    only: ["AG-UI"],
  },
  {
    when: "the request has a `runId`, a `parentRunId` or a `resume`",
    result:
      "The cluster chooses the ids of runs. The frontend's `runId` is the idempotency key, so each request needs a new one. An edit adds cancelled interrupts to `resume`",
    only: ["TanStack AI", "AG-UI"],
    fields: ["runId", "parentRunId", "resume"],
  },
  {
    when: "the request has headers or cookies, such as the keys of TanStack's `byok`",
    result:
      "The host does not get them, because the log would keep them. Look up the user by `run.threadId` or `run.createdBy`",
    isCommon: true,
  },
  {
    when: "the list has an activity, such as a decided `sandbox.approval`",
    result: "It is not sent",
    only: ["TanStack AI"],
  },
  {
    when: "the request has a `trigger`, a `messageId` or `metadata`",
    result: "The host does not get them. runlog finds an edit by the ids of the messages",
    only: ["useChat with fromTable", "useChat with fromPage", "useChat with chatTransport", "assistant-ui"],
    fields: ["trigger", "messageId", "metadata"],
  },
  {
    when: "the request has your own fields, such as `modelId`, or assistant-ui's `system`, `tools`, `callSettings` and `config`",
    result: "Your route gets them. The host gets what the route passes as `body` of `chatResponse`",
    only: ["useChat with fromTable", "useChat with fromPage", "assistant-ui"],
    fields: ["modelId", "system", "tools", "callSettings", "config"],
  },
];
