// A queue that runs share, such as LangChain's `maxConcurrency`, begins the next request in the context of the one that has just
// ended. The answer would go into the conversation of another user. Only the content of the request can show that.
import { workingAgents } from "../steps/agents.js";
import { objectsIn, textIn } from "./format.js";

/** A shorter question can be part of any prompt by chance. */
const shortestQuote = 20;

/** For each run that has given its own question to a model: the numbers of results that have followed it. @type {WeakMap<object, Set<number>>} */
const turns = new WeakMap();

/**
 * isOfOtherRun reports whether the current run, which has asked its own question, now seems to send what another run has yet to send.
 * @param {object} steps of the current run
 * @param {import("./request.js").ModelRequest} request
 */
export function isOfOtherRun(steps, { format, body }) {
  const inputs = format.inputsOf(body), at = inputs.findLastIndex((input) => "asks" in input), last = inputs[at], turn = inputs.length - 1 - at;
  const own = workingAgents.get(steps);
  if (!own || !last || !("asks" in last)) return false;
  if (quotes(last.asks, questionOf(own))) {
    turns.set(steps, (turns.get(steps) ?? new Set()).add(turn));
    return false;
  }
  return turns.has(steps) && [...workingAgents].some(([others, other]) => {
    const isFamily = other.callerRunId === own.runId || own.callerRunId === other.runId; // they pass texts to each other
    return !isFamily && !turns.get(others)?.has(turn) && quotes(last.asks, questionOf(other));
  });
}

/** @param {{ messages?: unknown }} context */
const questionOf = ({ messages }) => textIn(objectsIn(messages).findLast(({ role }) => role === "user")?.content);

/**
 * @param {string} prompt
 * @param {string} question
 */
const quotes = (prompt, question) => (question.length < shortestQuote ? question !== "" && prompt === question : prompt.includes(question));
