// The rule for posted lists, as a table. A word is a message:
//
//   a  of the user      a'  the same id, reworded      b<a  queued after a in its list      !s  a system message
//   A a reply ?x a call with the id x =x its result =x.2 another result with that id
import assert from "node:assert/strict";
import { it } from "node:test";
import { listOf } from "../src/conversation/posted-messages-parser.js";
import { followsKey } from "../src/conversation/posted-queue-edits.js";
import { planOf } from "../src/conversation/posted-messages-plan.js";

/**
 * @param {string} word
 * @returns {any}
 */
function messageOf(word) {
  const [name] = word.slice(1).split(".");
  if (word[0] === "!") return { id: word, role: "system", content: word };
  if (word[0] === "?") return { id: word, role: "assistant", toolCalls: [{ id: name }] };
  if (word[0] === "=") return { id: word, role: "tool", toolCallId: name, content: word };
  if (/^[A-Z]/.test(word)) return { id: word, role: "assistant", content: word };
  const [content, follows] = word.split("<");
  return { id: word[0], role: "user", content, metadata: { [followsKey]: follows } };
}
const messagesOf = (words = "") => words.split(" ").filter(Boolean).map(messageOf);
const wordsOf = (/** @type {any[]} */ messages) => messages.map(({ id, content }) => content ?? id).join(" ");

/**
 * What happens, what is known, the list, and the plan. A run has the id of its queued message, or else `newest` or
 * `older`.
 * @type {Array<[string, Record<string, any>, string, Record<string, unknown>]>}
 */
const cases = [
  ["a new message", { log: "a A", shown: "newest" }, "a A b", { chat: "a A b" }],
  ["a tab is behind", { log: "a A b B", older: "a A", shown: "older" }, "a A c", { chat: "a A b B c" }],
  ["only the new message", { log: "a A" }, "b", { chat: "a A b" }],
  ["an instruction follows the message", { log: "a A" }, "a A b !s", { chat: "a A b" }],
  ["no message", { log: "a A b B", shown: "newest" }, "a A", { chat: "a A b B" }],

  ["an edit", { log: "a A b B" }, "a'", { chat: "a'", replaces: true }],
  ["another reply", { log: "a A b B" }, "a A b", { chat: "a A b", replaces: true }],
  ["an edit whose request has failed", { log: "a A" }, "a' b", { chat: "a' b", replaces: true }],
  ["an edit with a new id", { log: "a A b B", shown: "newest" }, "a A c", { chat: "a A c", replaces: true }],
  ["an edit after a greeting", { log: "G a A", shown: "newest" }, "G b", { chat: "G b", replaces: true }],
  ["an older version", { log: "a B", older: "a A", shown: "newest" }, "a A b", { chat: "a A b", replaces: true }],
  ["a removed reply", { log: "a A", shown: "newest" }, "a b", { chat: "a b", replaces: true }],
  ["a missed reply with a call", { log: "a ?x =x A", shown: "newest" }, "a b", { chat: "a ?x =x A b" }],
  ["turns are always removed", { log: "a A b B", removesTurns: "always" }, "a A c", { chat: "a A c", replaces: true }],
  ["the end of the list is unknown", { log: "a A", removesTurns: "always" }, "b B c", { chat: "a A c" }],
  [
    "turns are never removed",
    { log: "a A b B", shown: "newest", removesTurns: "never" },
    "a A c",
    { chat: "a A b B c" },
  ],
  ["setMessages", { log: "a A b B", edited: "b B", removesTurns: "never" }, "c", { chat: "b B c", replaces: true }],

  ["a message after a queued one", { log: "a A", queue: "b<a", shown: "b" }, "a A b c", { chat: "a A c" }],
  ["another tab's queued message", { log: "a A", queue: "b<a", shown: "newest" }, "a A c", { chat: "a A c" }],
  ["a repeated request", { log: "a A", queue: "b c" }, "a A b", { repeats: "b" }],
  ["a queued edit", { log: "a A", queue: "b c d" }, "a A b c'", { queuedToCancel: "c d" }],
  ["a queued edit with a new id", { log: "a A", queue: "b<a c<a", shown: "c" }, "a A d", { queuedToCancel: "c" }],
  ["the same for an earlier message", { log: "a A", queue: "b<a c<b", shown: "c" }, "a A d", { queuedToCancel: "b c" }],
  [
    "the same for the running message",
    { log: "a A b B", queue: "c<b", shown: "c" },
    "a A d",
    { chat: "a A d", replaces: true },
  ],

  ["a greeting", {}, "G a", { chat: "G a" }],
  ["an old chat", {}, "!s a ?x =x A ?y =z b", { chat: "a ?x =x A b" }],
  ["an old chat ends with a result", {}, "a ?x =x", { chat: "a ?x =x" }],
  ["an old result answers only one call", {}, "a ?x =x b ?x.2 =x c", { chat: "a ?x =x b c" }],
  ["a deleted chat", { isDeleted: true }, "a A b", { chat: "b" }],
  ["a thread that has begun", { log: "b B" }, "a A b B c", { chat: "b B c" }],

  ["results", { log: "a ?x ?y", pending: "x y" }, "a ?x ?y =y =x =z", { chat: "a ?x ?y =x =y" }],
  ["only a result", { log: "a ?x", pending: "x" }, "=x", { chat: "a ?x =x" }],
  ["a result and a message", { log: "a ?x", pending: "x", shown: "newest" }, "a ?x =x b", { chat: "a ?x =x b" }],
  ["a late result", { log: "a ?x b B", pending: "x" }, "a ?x b B =x", { chat: "a ?x b B =x" }],
  ["a queued result", { log: "a ?x", pending: "x", queue: "=x" }, "a ?x =x b", { chat: "a ?x b" }],
  [
    "an id again in one turn",
    { log: "a ?x =x ?x--2", pending: "x--2" },
    "a ?x =x ?x =x.2",
    { chat: "a ?x =x ?x--2 =x.2" },
  ],
  [
    "an earlier result with the id",
    { log: "a ?x =x ?x--2", pending: "x--2" },
    "a ?x =x ?x b",
    { chat: "a ?x =x ?x--2 b" },
  ],
  [
    "an earlier open call with the id",
    { log: "a ?x b ?x--2", pending: "x x--2" },
    "a ?x b ?x =x",
    { chat: "a ?x b ?x--2 =x" },
  ],
  [
    "another tab's call with the id",
    { log: "a ?x =x b ?x--2", pending: "x--2" },
    "a ?x =x c",
    { chat: "a ?x =x b ?x--2 c" },
  ],
  ["a call that was cut off", { log: "a ?x", status: "cancelled" }, "a ?x =x", { chat: "a ?x" }],
  [
    "all open calls count",
    { log: "a ?x", status: "cancelled", resultsForCalls: "open" },
    "a ?x =x",
    { chat: "a ?x =x" },
  ],
  [
    "the host still works",
    { log: "a ?x", status: "running", resultsForCalls: "open" },
    "a ?x =x b",
    { chat: "a ?x b" },
  ],
  ["a call beside an approval", { log: "a ?x ?y", pending: "x", asked: "x" }, "a ?x ?y =x =y", { chat: "a ?x ?y =y" }],
  [
    "a call that TanStack AI holds back",
    { log: "a ?x ?y", pending: "x", asked: "x", kind: "approval" },
    "a ?x ?y =y",
    { chat: "a ?x ?y" },
  ],
  ["a second tab's result", { log: "a ?x =x A", older: "a ?x", shown: "older" }, "a ?x =x.2", { repeats: "newest" }],
  [
    "a result after its run has failed",
    { log: "a ?x =x", older: "a ?x", shown: "older", status: "failed" },
    "a ?x =x",
    { chat: "a ?x =x" },
  ],

  ["an interrupt stays", { log: "a ?x", asked: "x" }, "a ?x b", { chat: "a ?x b" }],
  [
    "a message dismisses it",
    { log: "a ?x", asked: "x", dismissesInterrupts: true },
    "a ?x b",
    { chat: "a ?x b", dismissed: 1 },
  ],
  [
    "a cancel is no edit",
    { log: "a", asked: "x", resume: [{ interruptId: "x", status: "cancelled" }] },
    "a",
    { chat: "a", dismissed: 1 },
  ],
];

/**
 * @param {Record<string, any>} given
 * @param {import("../src/conversation/posted-messages-plan.js").List} list
 * @returns {any}
 */
function knownOf(
  { log, older, shown, queue, edited, isDeleted, asked, kind, pending = "", status = queue ? "running" : "completed" },
  list,
) {
  const interrupts = asked
    ? [{ interruptId: asked, runId: "newest", status: "pending", interrupt: { toolCallId: asked, metadata: { kind } } }]
    : [];
  const versions = [log, older]
    .map(messagesOf)
    .map((messages) => ({ branch: { messages, interrupts }, logged: messages }));
  const [newest] = versions;
  const run = { runId: "newest", status, ended: status !== "running" };
  return {
    newest,
    isDeleted,
    edited: edited && messagesOf(edited),
    thread: {
      runs: log ? [run] : [],
      activeRun: run.ended ? null : run,
      queued: messagesOf(queue).map((message) => ({ runId: message.id, messages: [message] })),
    },
    shown: versions[["newest", "older"].indexOf(shown)],
    followed: versions.find(({ logged }) => list.endIn(logged) !== undefined),
    calls: newest.logged
      .flatMap(({ toolCalls }) => toolCalls ?? [])
      .map(({ id }) => ({
        toolCallId: id,
        runId: "newest",
        status: pending.split(" ").includes(id) ? "pending" : "called",
      })),
  };
}

/** @param {import("../src/conversation/posted-messages-plan.js").Plan} plan */
function described({ repeats, queuedToCancel, before, results, added, replaces, dismissed }) {
  if (repeats) return { repeats };
  if (queuedToCancel.length > 0) return { queuedToCancel: queuedToCancel.map(({ runId }) => runId).join(" ") };
  return {
    chat: wordsOf([...before, ...results, ...added]),
    ...(replaces && { replaces }),
    ...(dismissed.length > 0 && { dismissed: dismissed.length }),
  };
}

for (const [name, given, posted, expected] of cases) {
  it(name, () => {
    const { removesTurns = "ifShown", resultsForCalls = "pending", dismissesInterrupts = false, resume, shown } = given;
    const list = listOf({ messages: messagesOf(posted), resume }, shown);
    assert.deepEqual(
      described(planOf(list, knownOf(given, list), { removesTurns, resultsForCalls, dismissesInterrupts })),
      expected,
    );
  });
}
