// `historyFor` returns the conversation in the format of a provider's request. A node converts it. The host leaves out
// what the provider would reject: some attachments, and thinking whose signature no longer fits.
import { filesOf, readAhead } from "../conversation/rejected-attachments.js";
import { flagOf, optionError } from "../options/value-checks.js";
import { checkOptions } from "../options/option-names.js";
import { digest } from "../platform/digest.js";
import { scopeOf, stepsSymbol } from "../steps/scope.js";
import { conversationOf, storeDenials } from "./pending-tool-calls.js";
import { frameworks } from "./framework-histories.js";
import { wasRequested } from "./step-names.js";
import { responses } from "./openai-responses.js";
import { expectThinking, hasThinking, isAsSigned, withoutThinking } from "./signed-thinking.js";
/** @import { PromptQuery } from "../cluster/prompt.js" */
/** @import { Json, Steps } from "../types.js" */

/** The limits of the cluster's export. */
const minChars = 1000;
const mostChars = 10_000_000;

/**
 * The fields of a request for the messages and the instructions.
 * @type {Record<string, string[]>}
 */
const requestFields = {
  openai: ["messages"],
  responses: ["input"],
  anthropic: ["messages", "system"],
  gemini: ["contents", "systemInstruction"],
};

/** @type {typeof import("../../models.js").historyFor} */
export async function historyFor(run, api, options) {
  if (Object.hasOwn(frameworks, api))
    return frameworks[api].convert(await historyFor(run, /** @type {any} */ (frameworks[api].api), options));
  const scope = scopeOf(run);
  const { maxChars = mostChars, thinking, model } = checkOptions("historyFor", options);
  if (!Object.hasOwn(requestFields, api))
    throw optionError(
      "the second argument of historyFor",
      '"openai", "responses", "anthropic", "gemini", "openai-agents" or "mastra"',
      api,
    );
  if (!Number.isInteger(maxChars) || maxChars < minChars || maxChars > mostChars)
    throw optionError("maxChars", `a whole number from ${minChars} to ${mostChars}`, maxChars);
  if (model !== undefined && (typeof model !== "string" || model === ""))
    throw optionError("model", "the name of a model", model);
  const withThinking = flagOf("thinking", thinking ?? true) ?? false;
  await scope.ready();
  const steps = /** @type {Steps} */ (/** @type {any} */ (run)[stepsSymbol]);
  const end = await storeDenials(steps, scope);
  const conversation = await steps.keep(() => conversationOf(steps));
  const query = { format: api, maxChars, model, resultsHead: end?.runId, resultsAt: end?.at };
  const prompt = await steps.keep(() => promptAsBegun(steps, query, conversation));
  if (prompt.omitted > 0 && prompt.messages.every(({ role }) => role === "system" || role === "developer")) {
    throw optionError("maxChars", "large enough for the newest message", maxChars);
  }
  if (api === "anthropic" && hasThinking(prompt.messages)) {
    if (withThinking && (await isAsSigned(prompt.messages, conversation)))
      expectThinking(steps, prompt.messages, conversation);
    else prompt.messages = withoutThinking(prompt.messages);
  }
  const [list, instructions] = requestFields[api];
  return /** @type {any} */ ({ [list]: prompt.messages, ...(prompt.system && { [instructions]: prompt.system }) });
}

/**
 * Returns the prompt in the form with which the run has begun. An older version of this package got placeholder texts
 * for some files of Responses, and the names of its steps depend on these.
 * @param {Steps} steps
 * @param {PromptQuery} query
 * @param {Json[]} conversation
 */
async function promptAsBegun(steps, query, conversation) {
  const prompt = await withoutRejected(steps, query, conversation);
  const canDiffer =
    query.format === "responses" && steps.past.records.length > 0 && prompt.messages.flatMap(filesOf).length > 0;
  if (!canDiffer || (await wasRequested(steps, responses, { input: prompt.messages }))) return prompt;
  const older = await withoutRejected(steps, { ...query, allFiles: false }, conversation);
  return (await wasRequested(steps, responses, { input: older.messages })) ? older : prompt;
}

/**
 * Returns the prompt with placeholder texts for the attachments that the model has rejected.
 * @param {Steps} steps
 * @param {PromptQuery} query
 * @param {Json[]} conversation
 */
async function withoutRejected(steps, query, conversation) {
  const [prompt] = await Promise.all([steps.prompt(query, conversation), readAhead(steps, conversation)]);
  if (prompt.messages.flatMap(filesOf).length === 0) return prompt;
  const asInPrompt = conversation.map((message) =>
    prompt.pictures.includes(message.id) ? asAttachment(message) : message,
  );
  const rejected = await steps.rejected(asInPrompt, query.model);
  if (rejected.size === 0) return prompt;
  const partIds = asInPrompt.flatMap(({ id, content }) =>
    [content].flat().flatMap((part, at) => (rejected.has(part) ? [partIdOf(id, at)] : [])),
  );
  return steps.prompt({ ...query, leftOut: (await Promise.all(partIds)).join() }, conversation);
}

/**
 * Returns the activity with a model's picture as the prompt shows it.
 * @param {Json} activity
 * @returns {Json}
 */
const asAttachment = ({ id, content }) => ({
  id,
  role: "user",
  content: [{ type: "image", source: { type: "data", value: content?.url } }],
});

/**
 * Names a part of a message for the node.
 * @param {string | undefined} id
 * @param {number} at
 */
const partIdOf = async (id, at) => `${(await digest(id ?? "")).slice(0, 8)}.${at}`;
