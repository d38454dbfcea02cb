// With the option `summarize`, a host replaces the older messages of a long conversation with a summary, before the
// agent starts. The node says when a summary is due, and which messages it covers. The user's function `write` makes
// the text. Each summary is a step (`%summary#1`, `%summary#2`, …), so that a new host does not write it again.
import { readSummarized } from "../cluster/agent-conversation-reads.js";
import { summaryType } from "../events.js";
/** @import { Attempt, Execution, HeldRun, Journal, Json, Nodes, Summarize } from "../types.js" */
/** @import { NextSummary, StoredSummary } from "../cluster/agent-conversation-reads.js" */

const prefix = "%summary#";

/**
 * Reports whether a name is that of a summary's step, or of a step inside it.
 * @param {string} name
 */
export const isOfSummary = (name) => name.startsWith(prefix);

/**
 * Replays the summary steps of earlier hosts, and writes the summaries that are due. It returns the short conversation:
 * the messages, with a summary instead of the older ones.
 * @param {Object} dependencies
 * @param {Execution} dependencies.execution must be ready
 * @param {Nodes} dependencies.nodes
 * @param {HeldRun} dependencies.heldRun
 * @param {Journal} dependencies.journal
 * @param {Summarize} options
 * @param {Json[]} [claimed] the short conversation, if the node has sent it along with the run. No summary is due then
 */
export async function summarize({ execution, nodes, heldRun, journal }, { aboveChars, keepChars, write }, claimed) {
  const scope = execution.scope();
  const recordedSteps = execution.past.records.flatMap(stepNameIn);
  const limits = { aboveChars, keepChars };
  // No new summary begins in a run that resumes an interrupt, or after the agent has begun its own steps.
  const mayBegin = !journal.resumes && recordedSteps.every(isOfSummary);
  /** @type {StoredSummary | undefined} */
  let newest;
  for (let number = 1; ; number++) {
    const name = prefix + number;
    /** @type {NextSummary | undefined} */
    let due;
    if (!recordedSteps.includes(name)) {
      if (claimed && !newest) return claimed;
      const { messages, nextSummary } = await execution.keep(() =>
        readSummarized(nodes, heldRun, newest, mayBegin ? limits : {}),
      );
      if (!nextSummary) return messages;
      due = nextSummary;
    }
    const work = async (/** @type {Attempt} */ { step }) => {
      due ??= (await readSummarized(nodes, heldRun, newest, limits)).nextSummary;
      if (!due) return null; // an earlier host with a lower limit began this step, but none is due here
      const text = await write(/** @type {any[]} */ (due.messages), step);
      return { runId: heldRun.runId, messageId: emitSummary(step, text, due) };
    };
    newest = (await execution.perform({ scope, name, work, repeat: true })) ?? newest;
  }
}

/**
 * Returns the name of a record's step. For a record of no step, it returns `[]`, which `flatMap` drops.
 * @param {{ begin?: string, step?: string }} record a start record has the name in `begin`, and an outcome in `step`
 */
const stepNameIn = ({ begin, step }) => begin ?? step ?? [];

/**
 * Emits the event that stores a summary, and returns its message id.
 * @param {Attempt["step"]} step
 * @param {unknown} text what the user's function has returned
 * @param {NextSummary} due
 */
function emitSummary(step, text, due) {
  const messageId = crypto.randomUUID();
  if (typeof text !== "string" || text.trim() === "")
    throw new TypeError("runlog: summarize.write must return a text that is not empty");
  step.emit({
    type: "ACTIVITY_SNAPSHOT",
    messageId,
    activityType: summaryType,
    content: { text, before: due.before },
  });
  return messageId;
}
