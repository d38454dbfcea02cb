// A stream of Chat Completions is a series of chunks, each with a small `delta` of the reply. This file joins them into
// one chunk, which is stored, and generates a stream from that chunk again. A choice is one of several alternative
// replies, and usually there is only one.
import { tryParseJson } from "../../json.js";
import { mergeDelta, mergeToolCallDelta } from "./chat-completions-delta-merging.js";
import { emptyObject, objectsIn, overlay, textIn } from "./provider-json.js";
/** @import { Format, Json, Piece } from "../../types.js" */

/**
 * @typedef {Object} JoinedChoice
 * @property {Json} fields those beside the delta, such as `finish_reason`
 * @property {Json} delta without its tool calls
 * @property {Json[]} calls
 */

/** Joins the chunks of a stream into one chunk. */
export class ChunkJoiner {
  /** The fields of the chunks beside `choices`, such as `id`, `model` and `usage`. */
  #envelope = emptyObject();
  /** @type {Map<number, JoinedChoice>} */
  #choicesByIndex = new Map();

  /**
   * Merges a chunk, and returns its output for the run's live events.
   * @param {Json} chunk
   */
  add({ choices, ...envelope }) {
    delete envelope.obfuscation; // OpenAI's random padding
    // Azure sends the results of its content filters in chunks with an empty id and model. Keep the earlier values.
    for (const name of ["id", "object", "model", "created"])
      if (!envelope[name] && name in this.#envelope) delete envelope[name];
    overlay(this.#envelope, envelope);
    return objectsIn(choices).flatMap((choice) => this.#addChoice(choice));
  }

  /** @param {Json} choice */
  #addChoice({ index = 0, delta, logprobs, finish_reason, ...otherFields }) {
    const joined = this.#choicesByIndex.get(index) ?? { fields: emptyObject(), delta: emptyObject(), calls: [] };
    this.#choicesByIndex.set(index, joined);
    const { tool_calls, ...output } = delta ?? {};
    // `overlay` replaces earlier values, but not with null. `mergeDelta` adds to them, for example to a text.
    overlay(joined.fields, { index, ...otherFields, finish_reason: finish_reason || null });
    mergeDelta(joined.fields, { logprobs });
    mergeDelta(joined.delta, output);
    for (const callDelta of objectsIn(tool_calls)) mergeToolCallDelta(joined.calls, callDelta);
    return index === 0 ? piecesIn(output) : []; // only the first choice goes into the conversation
  }

  /** What is stored: a list with one chunk, into which all deltas so far are merged. */
  get frames() {
    const choices = [...this.#choicesByIndex].sort(([a], [b]) => a - b).map(([, choice]) => storedFormOf(choice));
    return [{ ...this.#envelope, choices }];
  }

  /**
   * Reports whether the whole reply has arrived. Usually each choice then has a `finish_reason`, but some servers end
   * the stream only with `[DONE]`. A gateway can also add `[DONE]` to half a reply. So it counts only if all tool
   * arguments are valid JSON, and the requested usage has come.
   * @type {import("../api-format.js").Joiner["isComplete"]}
   */
  isComplete(request, isDone) {
    const choices = [...this.#choicesByIndex.values()];
    if (choices.length === 0) return false;
    const hasUsageIfRequested = this.#envelope.usage || !request.stream_options?.include_usage;
    if (isDone && !choices.some(hasTruncatedArguments) && hasUsageIfRequested) return true;
    return choices.every(isFinished);
  }
}

/** @param {JoinedChoice} choice */
function storedFormOf({ fields, delta, calls }) {
  // Some servers give all calls the same index, or none.
  const renumbered = calls.map((call, index) => ({ ...call, index }));
  return { ...fields, delta: { ...delta, tool_calls: calls.length > 0 ? renumbered : undefined } };
}

/** @param {JoinedChoice} choice */
const hasTruncatedArguments = ({ calls }) =>
  calls.some((call) => tryParseJson(textIn(call.function?.arguments) || "{}") === undefined);

/**
 * A reply with audio can end without a `finish_reason`. Its last delta then has `expires_at`.
 * @param {JoinedChoice} choice
 */
const isFinished = ({ fields, delta }) => fields.finish_reason || delta.audio?.expires_at;

/**
 * Returns the output of a message as pieces, from which live-events.js makes the run's live events. Each server has its
 * own field for reasoning.
 * @param {Json | undefined} message or a delta
 * @returns {Piece[]}
 */
export function piecesIn(message) {
  const { reasoning_content, reasoning, reasoning_text, reasoning_details, executed_tools, content, refusal, audio } =
    message ?? {};
  const details = objectsIn(reasoning_details)
    .map(({ text, summary }) => textIn(text ?? summary))
    .join("");
  const thinking = objectsIn(content)
    .map((part) => textIn(part.thinking))
    .join("");
  return [
    { kind: "REASONING", text: reasoning_content || reasoning || reasoning_text || details || thinking },
    // `executed_tools` are tools that the provider has run itself. A TOOL piece marks their position in the reply.
    ...objectsIn(executed_tools).map(({ index }) => /** @type {Piece} */ ({ kind: "TOOL", block: index })),
    { kind: "TEXT", text: textIn(content) + textIn(refusal) + textIn(audio?.transcript) },
  ];
}

/**
 * Converts the joined chunk into the body of a reply without a stream.
 * @type {Format["bodyOf"]}
 */
export const bodyOf = ([chunk]) => ({
  ...chunk,
  choices: objectsIn(chunk.choices).map(({ delta }) => ({ message: delta })),
});

/**
 * Generates a stream from the joined chunk. A reply with a text and a tool call becomes three chunks: the text, the
 * call, and an empty delta with the `finish_reason`.
 * @param {Json[]} frames
 * @param {Json} request
 */
export function* generateStream([{ choices, usage, ...envelope }], request) {
  // With `include_usage`, the usage has a last chunk without choices. Other programs do not expect such a chunk.
  const hasUsageChunk = Boolean(request.stream_options?.include_usage);
  for (const [position, choice] of choices.entries()) {
    const { index, delta, logprobs, ...closingFields } = choice;
    for (const [partIndex, part] of splitDelta(delta).entries()) {
      const partLogprobs = partIndex === 0 ? logprobs : null; // or a program would count them several times
      yield { ...envelope, choices: [{ index, delta: part, logprobs: partLogprobs, finish_reason: null }] };
    }
    const usageComesLater = usage && (hasUsageChunk || position < choices.length - 1);
    yield {
      ...envelope,
      choices: [{ index, delta: {}, ...closingFields }],
      usage: usageComesLater ? undefined : usage,
    };
  }
  if (usage && hasUsageChunk) yield { ...envelope, choices: [], usage };
}

/**
 * Splits a joined delta, because programs expect one kind of content in a chunk, and at most one call.
 * @param {Json} delta
 */
function splitDelta({ content, tool_calls, ...rest }) {
  const hasTextAndReasoning = content && Object.keys(rest).some((name) => name.startsWith("reasoning") && rest[name]);
  const textDeltas = hasTextAndReasoning ? [rest, { content }] : [{ ...rest, content }];
  const callDeltas = objectsIn(tool_calls).map((call) => ({ tool_calls: [call] }));
  return [...textDeltas, ...callDeltas];
}

/**
 * Tells stream-compaction.js which chunks of the original stream it can merge: "Hel" and "lo" become "Hello".
 * @type {Format["deltaPatterns"]}
 */
export const deltaPatterns = {
  // All these paths begin with `.choices`, and continue with:
  //   .logprobs.*                                              the lists of token probabilities
  //   .delta.content, .content.text, .content.thinking.text    the text, as a string or as a list of parts
  //   .delta.refusal                                           the text of a refusal
  //   .delta.reasoning, .reasoning_content, .reasoning_text    reasoning, under each server's name for it
  //   .delta.reasoning_details.text or .summary                reasoning as a list
  //   .delta.tool_calls.function.arguments or .custom.input    the arguments of a tool call
  concatenatedFields:
    /^\.choices\.(logprobs\.\w+|delta\.(content((\.thinking)?\.text)?|refusal|reasoning(_content|_text|_details\.(text|summary))?|tool_calls\.(function\.arguments|custom\.input)))$/,
  // These can differ in each chunk without preventing a merge. The merged chunk has their last values.
  latestValueFields: /^\.(obfuscation|p|created|usage)$/,
  indexFields: /^\.choices(\.delta\.tool_calls)?\.index$/,
  // All of a choice, except finish reasons and the results of content filters.
  outputFields: /^\.choices\.(?!\w*(finish_reason|filter_results))/,
};
