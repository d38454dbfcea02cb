// Where the model gets another request with runlog, on purpose. Each difference is a row in the guides of its frontends.
/** @import { Move } from "./play.js" */

/**
 * @typedef {Object} Difference
 * @property {string} when
 * @property {string} result
 * @property {string[]} [only] the frontends that have it. The default is all
 * @property {Move[]} [proof] moves after which the next request must differ
 * @property {Move["action"][]} [notDrawn]
 * @property {RegExp} [ignored] the messages that are not compared
 */

/** @type {Difference[]} */
export const differences = [
  {
    when: "the user reloads during a reply", // `User` lets the library alone finish that reply first
    result: "The reply goes on, and the model gets all of it later",
  },
  {
    when: "the user chooses an older version or takes a message back, and reloads before the next message", // `User` saves no choice for the library alone
    result: "The change is lost. The tab and the model get the newest branch",
  },
  {
    when: "the model fails in the middle of a reply",
    result: "The partial reply is withdrawn, so the model does not get it",
    only: ["useChat with fromTable", "useChat with fromPage", "useChat with chatTransport", "assistant-ui", "AG-UI"], // TanStack AI drops it, too
    proof: [{ action: "send", end: "late failure" }],
    ignored: /<breaks off/,
  },
  {
    when: "the frontend removes or rewrites a message, and keeps the later turns",
    result: "The model still gets the logged message",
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
    when: "the user of assistant-ui sends a message in place of an approval", // no move asks for an approval
    result: "The model gets a denial, and not the error text of assistant-ui",
    only: ["assistant-ui"],
  },
  {
    when: "with `fromTable`, an edit has a new id, or the user returns to an older version",
    result: "The message follows the last row of your table. Use `fromPage` instead",
    only: ["useChat with fromTable"],
    proof: [{ action: "send" }, { action: "edit with a new id" }],
    notDrawn: ["edit with a new id", "older version"],
  },
  {
    when: "with `fromPage`, the message before the new one is not in the log, for example after a rejected edit", // no request is rejected
    result: "The new message follows the newest branch, so the model still gets the replaced messages. Remove a rejected message from the list",
    only: ["useChat with fromPage", "assistant-ui"],
  },
  {
    when: "another tab has edited the chat, and this tab sends a new message", // `User` has one tab
    result: "The message follows the newest branch, which this tab shows after a reload",
    only: ["TanStack AI", "AG-UI"],
  },
];
