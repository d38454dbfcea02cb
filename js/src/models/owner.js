// Notices jobs of shared queues that the program has not bound. Such a request has the same context and the same cause as the next
// request of the run itself, so only its content can show the mistake.
import { digest } from "../digest.js";
import { pause } from "../pause.js";
import { workingAgents } from "../steps/agents.js";
import { isBound } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { bindAdvice } from "./failure.js";
import { objectsIn, textIn } from "./format.js";

/** A shorter question can be part of any prompt by chance. */
const shortestQuote = 20;

/** For each run that has given its own question to a model: the numbers of results that have followed it. @type {WeakMap<object, Set<number>>} */
const turns = new WeakMap();

/** For each run, the digests of its other prompts. A user of another run can ask the same by chance. @type {WeakMap<object, Set<string>>} */
const prompts = new WeakMap();

/** How long another run has to send its question by itself. It cannot while it waits for the request that is held back. */
const patienceMs = 2000;

/** warnOutsideRuns reports a call that an agent may have given to a worker. @param {string} what */
export function warnOutsideRuns(what) {
  if (workingAgents.size > 0) warnOnce(`${what} outside all runs is no step, although an agent works in this process. ${bindAdvice}`);
}

/**
 * isOfOtherRun reports whether the current run, which has asked its own question, now seems to send what another run waits for.
 * @param {{ steps: object, scope: import("../steps/scope.js").Scope }} caller
 * @param {import("./request.js").ModelRequest} request
 */
export async function isOfOtherRun({ steps, scope }, { format, body, text }) {
  const inputs = format.inputsOf(body), at = inputs.findLastIndex((input) => "asks" in input), last = inputs[at], turn = inputs.length - 1 - at;
  const own = workingAgents.get(steps);
  if (!own || !last || !("asks" in last)) return false;
  const hasOwnQuestion = quotes(last.asks, lastTextOf(own, "user"));
  if (hasOwnQuestion && !turns.get(steps)?.has(turn)) {
    turns.set(steps, (turns.get(steps) ?? new Set()).add(turn));
    return false;
  }
  const known = prompts.get(steps) ?? new Set();
  prompts.set(steps, known);
  const prompt = await digest(last.asks), isOwn = isBound() || !turns.has(steps) || known.has(prompt);
  const suspects = isOwn ? [] : [...workingAgents].filter(([others, other]) => {
    const isFamily = other.callerRunId === own.runId || own.callerRunId === other.runId; // they pass texts to each other
    if (isFamily || turns.get(others)?.has(turn) || !quotes(last.asks, lastTextOf(other, "user"))) return false;
    // Two users can both say "yes". Then the answer before that shows the conversation.
    const answer = JSON.stringify(lastTextOf(other, "assistant")); // as a whole text, because instructions can quote a greeting
    return !hasOwnQuestion || (answer.length >= shortestQuote && text.includes(answer) && !JSON.stringify(own.messages).includes(answer));
  });
  const isWaiting = () => suspects.some(([others]) => !turns.get(others)?.has(turn)), letGo = scope.keepRun();
  for (let waited = 0; waited < patienceMs && isWaiting(); waited += 20) await pause(20);
  letGo();
  if (!isWaiting() && !hasOwnQuestion) known.add(prompt);
  return isWaiting();
}

/**
 * @param {{ messages?: unknown }} context
 * @param {string} role
 */
const lastTextOf = ({ messages }, role) => textIn(objectsIn(messages).findLast((message) => message.role === role)?.content);

/**
 * @param {string} prompt
 * @param {string} question
 */
const quotes = (prompt, question) => (question.length < shortestQuote ? question !== "" && prompt === question : prompt.includes(question));
