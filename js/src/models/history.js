// `historyFor` returns the conversation of a run as the messages of a request to a provider. A node does the
// conversion. This file then removes what would make the provider reject the request:
//
//   - attachments that the model has rejected before. A placeholder text replaces each
//   - Anthropic's thinking blocks, if the messages before them have changed. Anthropic signs each block together with
//     these messages
import { filesOf } from "../conversation/attachment-parts.js";
import { rejectChangedMessages } from "../conversation/changed-messages-check.js";
import { readAhead } from "../conversation/rejected-attachments.js";
import { flagOf, optionError } from "../options/value-checks.js";
import { checkOptions } from "../options/option-checks.js";
import { digest } from "../platform/digest.js";
import { scopeOf, executionSymbol } from "../steps/scope.js";
import { storeDenials } from "./tools/denial-storing.js";
import { conversationOf } from "./tools/earlier-tool-calls.js";
import { frameworks } from "./framework-histories.js";
import { wasRequested } from "./recorded-model-calls.js";
import { isInTool } from "./run-binding.js";
import { responses } from "./providers/openai-responses.js";
import { isAsSigned } from "./providers/signed-thinking.js";
import { registerThinking } from "./providers/stale-thinking.js";
import { hasThinking, withoutThinking } from "./providers/thinking-blocks.js";
/** @import { PromptQuery } from "../cluster/prompt-reads.js" */
/** @import { Execution, Json } from "../types.js" */

/** The range of `maxChars` that a node accepts. */
const minCharsLimit = 1000;
const maxCharsLimit = 10_000_000;

/**
 * For each API: the request's field for the messages, and then its field for the system prompt, if it has one.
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
  // `api` can also name a framework, such as "mastra". Its messages are converted from those of a provider's API.
  if (Object.hasOwn(frameworks, api))
    return frameworks[api].convert(await historyFor(run, /** @type {any} */ (frameworks[api].api), options));
  const scope = scopeOf(run);
  const { maxChars, model, withThinking } = checkArguments(api, options);
  rejectChangedMessages(run, "historyFor", "Change the messages that historyFor returns instead");
  await scope.ready();
  const execution = /** @type {Execution} */ (/** @type {any} */ (run)[executionSymbol]);
  // The prompt needs the results of approved calls. A tool that reads it must not publish those of the other tools.
  if (!isInTool(scope)) await execution.keep(() => publishOwnResults(execution, scope));
  // This run can add results to the tool calls of earlier runs. `storeDenials` adds those of denied calls, and returns
  // a log position that a step has stored. The prompt has only the results up to that position, so that every host
  // gets the same prompt.
  const resultsEnd = await storeDenials(execution, scope);
  const conversation = await execution.keep(() => conversationOf(execution));
  const query = { format: api, maxChars, model, resultsHead: resultsEnd?.runId, resultsAt: resultsEnd?.at };
  const prompt = await execution.keep(() => promptAsFirstSent(execution, query, conversation));
  if (hasOnlyInstructionsLeft(prompt)) throw optionError("maxChars", "large enough for the newest message", maxChars);
  if (api === "anthropic" && hasThinking(prompt.messages)) {
    // Keep the thinking if it still follows the messages that it was signed with. `registerThinking` registers it, so
    // that the durable fetch can also check it against the system prompt and the tools of each request.
    if (withThinking && (await isAsSigned(prompt.messages, conversation)))
      registerThinking(execution, prompt.messages, conversation);
    else prompt.messages = withoutThinking(prompt.messages);
  }
  const [messagesField, systemField] = requestFields[api];
  return /** @type {any} */ ({
    [messagesField]: prompt.messages,
    ...(prompt.system && { [systemField]: prompt.system }),
  });
}

/**
 * @param {Execution} execution
 * @param {import("../types.js").Scope} scope
 */
function publishOwnResults({ awaitingRequests }, scope) {
  if (!scope.isReplaying) awaitingRequests.addSkipped();
  return awaitingRequests.publishAll();
}

/**
 * Throws if an argument of `historyFor` is invalid, and returns the options with their defaults.
 * @param {string} api
 * @param {Parameters<typeof historyFor>[2]} options
 */
function checkArguments(api, options) {
  const { maxChars = maxCharsLimit, thinking, model } = checkOptions("historyFor", options);
  if (!Object.hasOwn(requestFields, api))
    throw optionError(
      "the second argument of historyFor",
      '"openai", "responses", "anthropic", "gemini", "openai-agents" or "mastra"',
      api,
    );
  if (!Number.isInteger(maxChars) || maxChars < minCharsLimit || maxChars > maxCharsLimit)
    throw optionError("maxChars", `a whole number from ${minCharsLimit} to ${maxCharsLimit}`, maxChars);
  if (model !== undefined && (typeof model !== "string" || model === ""))
    throw optionError("model", "the name of a model", model);
  return { maxChars, model, withThinking: flagOf("thinking", thinking ?? true) ?? false };
}

/**
 * Reports whether no message but the instructions has fitted into `maxChars`.
 * @param {{ omitted: number, messages: Json[] }} prompt `omitted` counts the messages that did not fit
 */
const hasOnlyInstructionsLeft = ({ omitted, messages }) =>
  omitted > 0 && messages.every(({ role }) => role === "system" || role === "developer");

/**
 * Returns the prompt in the form that earlier hosts of this run have sent. Old runs have sent the Responses API
 * placeholders instead of some files. The names of their model steps are digests of that prompt, so they must keep it to
 * find their stored replies.
 * @param {Execution} execution
 * @param {PromptQuery} query
 * @param {Json[]} conversation
 */
async function promptAsFirstSent(execution, query, conversation) {
  const prompt = await withoutRejected(execution, query, conversation);
  const canDiffer =
    query.format === "responses" && execution.past.records.length > 0 && prompt.messages.flatMap(filesOf).length > 0;
  if (!canDiffer || (await wasRequested(execution, responses, { input: prompt.messages }))) return prompt;
  // No earlier host has sent the current form. `allFiles: false` requests the older form, to try that one.
  const older = await withoutRejected(execution, { ...query, allFiles: false }, conversation);
  return (await wasRequested(execution, responses, { input: older.messages })) ? older : prompt;
}

/**
 * Returns the prompt with placeholder texts for the attachments that the model has rejected.
 * @param {Execution} execution
 * @param {PromptQuery} query
 * @param {Json[]} conversation
 */
async function withoutRejected(execution, query, conversation) {
  // `readAhead` prefetches the records of the previous run, which `execution.rejected` needs below.
  const [prompt] = await Promise.all([execution.prompt(query, conversation), readAhead(execution, conversation)]);
  if (prompt.messages.flatMap(filesOf).length === 0) return prompt;
  // `pictures` has the ids of the messages with generated images that the prompt shows as user attachments.
  const asInPrompt = conversation.map((message) =>
    prompt.pictures.includes(message.id) ? asAttachment(message) : message,
  );
  const rejected = await execution.rejected(asInPrompt, query.model);
  if (rejected.size === 0) return prompt;
  // Request the prompt again. The node puts placeholders instead of the parts that `leftOut` names.
  const partIds = asInPrompt.flatMap(({ id, content }) =>
    [content].flat().flatMap((part, at) => (rejected.has(part) ? [partIdOf(id, at)] : [])),
  );
  return execution.prompt({ ...query, leftOut: (await Promise.all(partIds)).join() }, conversation);
}

/**
 * Converts the activity message with an image that a model has generated into a user message, as the prompt shows it.
 * @param {Json} activity
 * @returns {Json}
 */
const asAttachment = ({ id, content }) => ({
  id,
  role: "user",
  content: [{ type: "image", source: { type: "data", value: content?.url } }],
});

/**
 * Returns the id by which a node knows a part of a message: a digest of the message's id, and the part's index.
 * @param {string | undefined} id
 * @param {number} at
 */
const partIdOf = async (id, at) => `${(await digest(id ?? "")).slice(0, 8)}.${at}`;
