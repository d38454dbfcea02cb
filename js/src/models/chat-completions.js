// The wire format of Chat Completions, of OpenAI and of the many servers that copy it: how to read requests and
// replies, and how to store and rebuild streams. `Format` in wire.js describes each function.
//
// A stream sends many chunks, each with a small `delta` of the reply. They are merged into one chunk, which is stored.
// Servers differ in how they split a reply, so much of this file deals with their habits.
//
// A frame is one JSON event of a stream, which this API calls a chunk. A choice is one of several alternative replies,
// and usually there is only one. Readers are the clients that follow the run live.
import { isObject, tryParseJson } from "../json.js";
import { emptyObject, objectsIn, outputTokensOf, overlay, textIn } from "./wire.js";
import { dataEvent, done } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/** The fields of a delta whose strings are concatenated. */
const textFields = new Set([
  "content",
  "refusal",
  "reasoning",
  "reasoning_content",
  "reasoning_text",
  "arguments",
  "input",
  "data",
  "transcript",
  "text",
  "summary",
  "thinking",
]);
/** The fields that some servers repeat in each chunk. Their newest value counts. */
const labelFields = new Set(["role", "id", "type", "name", "format", "channel"]);
/** The types of the list items whose text can continue in the next item. */
const continuableTypes = new Set(["reasoning.text", "reasoning.summary", "text", "thinking"]);

/** @type {Format} */
export const chat = {
  name: "chat",
  provider: "openai",
  // A request has this format if its URL matches `path`, and `accepts` is true for its body.
  path: /\/chat\/completions$/,
  accepts: ({ messages }) => Array.isArray(messages),
  inputsOf: ({ messages }) => objectsIn(messages).flatMap(inputsIn),
  joiner: () => new ChunkJoiner(),
  // The original stream is stored beside the merged chunk, so that the provider's library gets the same events on each
  // host. To save space, stream-compaction.js joins neighbouring deltas in it: "Hel" and "lo" become "Hello". These
  // patterns tell it how. Each matches the path of a field in a chunk, without list indexes.
  deltas: {
    // The fields whose values are concatenated. All paths begin with `.choices`, and continue with:
    //   .logprobs.*                                              the lists of token probabilities
    //   .delta.content, .content.text, .content.thinking.text    the text, as a string or as a list of parts
    //   .delta.refusal                                           the text of a refusal
    //   .delta.reasoning, .reasoning_content, .reasoning_text    reasoning, under each server's name for it
    //   .delta.reasoning_details.text or .summary                reasoning as a list
    //   .delta.tool_calls.function.arguments or .custom.input    the arguments of a tool call
    grows:
      /^\.choices\.(logprobs\.\w+|delta\.(content((\.thinking)?\.text)?|refusal|reasoning(_content|_text|_details\.(text|summary))?|tool_calls\.(function\.arguments|custom\.input)))$/,
    // The fields that can change in each chunk, such as padding and the time. Only their newest value is kept.
    counts: /^\.(obfuscation|p|created|usage)$/,
    // The indexes of choices and of tool calls. Their deltas can alternate, so each index is joined separately.
    lanes: /^\.choices(\.delta\.tool_calls)?\.index$/,
    // The fields with output of the model: all of a choice, except finish reasons and the results of content filters.
    // A chunk with output that `grows` does not list, such as audio, is never joined.
    says: /^\.choices\.(?!\w*(finish_reason|filter_results))/,
  },
  // Encodes chunks as server-sent events, and adds the final `[DONE]`.
  eventsOf: (stream) => [...stream, done].map(dataEvent),

  // Generates a stream from the one merged chunk. That is needed if the original stream is not stored. A reply with a
  // text and a tool call becomes three chunks: the text, the call, and an empty delta with the `finish_reason`.
  // `head` has the fields that each chunk repeats, such as `id` and `model`.
  *streamOf([{ choices, usage, ...head }], request) {
    // With `include_usage`, the usage has a last chunk without choices. Other programs do not expect such a chunk.
    const hasUsageChunk = Boolean(request.stream_options?.include_usage);
    // Each choice becomes some chunks with its content, and a closing chunk with its `finish_reason`. Without a usage
    // chunk, the closing chunk of the last choice has the usage.
    for (const [at, { index, delta, logprobs, ...end }] of choices.entries()) {
      // Only the first chunk of a choice gets its `logprobs`, or a program would count them several times.
      for (const [n, part] of splitDelta(delta).entries())
        yield { ...head, choices: [{ index, delta: part, logprobs: n === 0 ? logprobs : null, finish_reason: null }] };
      yield {
        ...head,
        choices: [{ index, delta: {}, ...end }],
        usage: usage && (hasUsageChunk || at < choices.length - 1) ? undefined : usage,
      };
    }
    if (usage && hasUsageChunk) yield { ...head, choices: [], usage };
  },

  // Converts the merged chunk into the body of a reply without a stream. The functions below read such a body.
  bodyOf: ([chunk]) => ({ ...chunk, choices: objectsIn(chunk.choices).map(({ delta }) => ({ message: delta })) }),
  isReply: ({ choices }) => Array.isArray(choices),
  piecesOf: ({ choices }) => piecesIn(choices[0]?.message),
  callsOf: ({ choices }) => objectsIn(choices[0]?.message?.tool_calls).map(callOf),
  usageOf: ({ model, usage, x_groq }) => {
    const used = usage ?? x_groq?.usage ?? {};
    const { completion_tokens: output, total_tokens: total, prompt_tokens_details: details } = used;
    // Mistral counts audio only in the total
    const input = used.prompt_audio_seconds ? total - output : used.prompt_tokens;
    return [
      {
        model,
        inputTokens: input,
        outputTokens: outputTokensOf(input, output, total),
        totalTokens: total,
        reasoningTokens: used.completion_tokens_details?.reasoning_tokens,
        // Each server has its own field for the tokens that came from its cache.
        cachedInputTokens:
          details?.cached_tokens ?? used.prompt_cache_hit_tokens ?? used.cached_tokens ?? used.num_cached_tokens,
        cacheWriteInputTokens: details?.cache_write_tokens,
      },
    ];
  },
};

/**
 * Reads a call of a function or of a custom tool. `custom` alone does not decide that, because Snowflake sends an empty
 * one beside each `function`.
 * @param {Json} call
 */
const callOf = ({ id, type, function: called, custom }) =>
  custom && (type === "custom" || !called)
    ? { id, name: custom.name, args: JSON.stringify(custom.input) }
    : { id, name: called?.name, args: called?.arguments };

/**
 * Reads a message of a request.
 * @param {Json} message
 * @returns {import("./wire.js").Input[]}
 */
function inputsIn({ role, content, tool_calls, tool_call_id }) {
  // `asks` marks a user message, and has its text. An entry with `calls` is a reply, and any other is a tool result.
  if (role === "user") return [{ asks: textIn(content) }];
  if (role === "assistant") return [{ calls: objectsIn(tool_calls).map(callOf) }];
  return role === "tool" || role === "function" ? [{ id: tool_call_id, content }] : [];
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
 * Returns what readers see live of a message. Each server has its own field for reasoning.
 * @param {Json | undefined} message or a delta
 * @returns {Piece[]}
 */
function piecesIn(message) {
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

/** Joins the chunks of a stream into one chunk. */
class ChunkJoiner {
  /** The fields of the chunks beside `choices`, such as `id`, `model` and `usage`. */
  #head = emptyObject();
  /**
   * The merged choices by index: the fields beside the delta, the delta without its tool calls, and these calls.
   * @type {Map<number, { choice: Json, delta: Json, calls: Json[] }>}
   */
  #choices = new Map();

  /**
   * Merges a chunk, and returns what readers see live of it. They see only the first choice.
   * @param {Json} chunk
   */
  add({ choices, ...head }) {
    delete head.obfuscation; // OpenAI's random padding
    // Azure sends the results of its content filters in chunks with an empty id and model. Keep the earlier values.
    for (const name of ["id", "object", "model", "created"]) if (!head[name] && name in this.#head) delete head[name];
    overlay(this.#head, head);
    return objectsIn(choices).flatMap(({ index = 0, delta, logprobs, finish_reason, ...rest }) => {
      const joined = this.#choices.get(index) ?? { choice: emptyObject(), delta: emptyObject(), calls: [] };
      this.#choices.set(index, joined);
      const { tool_calls, ...output } = delta ?? {};
      overlay(joined.choice, { index, ...rest, finish_reason: finish_reason || null });
      mergeDelta(joined.choice, { logprobs });
      mergeDelta(joined.delta, output);
      for (const part of objectsIn(tool_calls)) mergeDelta(findOrAddCall(joined.calls, part), part);
      return index === 0 ? piecesIn(output) : [];
    });
  }

  /** The frames to store. That is one chunk, with all deltas so far merged into it. */
  get frames() {
    const choices = [...this.#choices]
      .sort(([a], [b]) => a - b)
      .map(([, { choice, delta, calls }]) => ({
        ...choice,
        delta: {
          ...delta,
          // The calls are numbered anew, because some servers give all calls the same index, or none.
          tool_calls: calls.length > 0 ? calls.map((call, index) => ({ ...call, index })) : undefined,
        },
      }));
    return [{ ...this.#head, choices }];
  }

  /**
   * Reports whether the whole reply has arrived. Usually each choice then has a `finish_reason`, but some servers send
   * only `[DONE]`. A gateway can also add `[DONE]` to half a reply. So it counts only if all tool arguments are valid
   * JSON, and the requested usage has come.
   * @type {import("./wire.js").Joiner["isComplete"]}
   */
  isComplete(request, isDone) {
    const hasTruncatedArguments = [...this.#choices.values()].some(({ calls }) =>
      calls.some((call) => tryParseJson(textIn(call.function?.arguments) || "{}") === undefined),
    );
    if (this.#choices.size === 0) return false;
    const hasUsageIfRequested = this.#head.usage || !request.stream_options?.include_usage;
    if (isDone && !hasTruncatedArguments && hasUsageIfRequested) return true;
    // A reply with audio can end without a `finish_reason`. Its last delta then has `expires_at`.
    return [...this.#choices.values()].every(({ choice, delta }) => choice.finish_reason || delta.audio?.expires_at);
  }
}

/**
 * Returns the tool call that a fragment continues, or adds a new call. Some servers give all calls the same index, or
 * none. So a fragment with a tool name also begins a new call if it has another id, or neither an id nor an index.
 * @param {Json[]} calls
 * @param {Json} part
 */
function findOrAddCall(calls, { index, id, function: called }) {
  const hasIndex = typeof index === "number";
  const last = calls.findLast((call) => !hasIndex || call.index === index);
  const bothHaveNames = called?.name && last?.function?.name;
  const beginsNewCall = bothHaveNames && (id ? id !== last.id : !hasIndex);
  if (last && !beginsNewCall) return last;
  const call = emptyObject();
  calls.push(call);
  return call;
}

/**
 * Merges a delta into an object, recursively. Texts and lists are concatenated, and other values are replaced.
 * @param {Json} into
 * @param {Json} delta
 */
function mergeDelta(into, delta) {
  for (const [name, value] of Object.entries(delta)) {
    const before = into[name];
    if (value === null || value === undefined) {
      // A null never erases a value of an earlier delta.
      if (before === undefined) into[name] = value;
    } else if (Array.isArray(value) || (typeof value === "string" && Array.isArray(before))) {
      // A list continues a list. A string after a list becomes one more text part of it.
      into[name] = mergeLists(listOf(before), listOf(value));
    } else if (isObject(value)) {
      if (!isObject(before)) into[name] = emptyObject();
      mergeDelta(into[name], value);
    } else if (typeof value !== "string" || typeof before !== "string") {
      // This is the first value of the field, or it is not a string, so it cannot be concatenated.
      into[name] = value;
    } else if (labelFields.has(name)) {
      // A label such as `role` is repeated, and not continued. An empty one does not erase it.
      into[name] = value || before;
    } else if (textFields.has(name) || value !== before) {
      into[name] = before + value; // an unknown field counts as a text unless it repeats
    }
  }
  return into;
}

/**
 * Returns content as a list of parts. Mistral sends a list while the model thinks, and a string afterwards.
 * @param {unknown} value
 * @returns {any[]}
 */
function listOf(value) {
  if (Array.isArray(value)) return value;
  if (typeof value !== "string" || value === "") return [];
  // Later deltas are joined into the item, so it must have no prototype that a field `__proto__` could reach.
  return [Object.assign(emptyObject(), { type: "text", text: value })];
}

/**
 * Appends items to a list. An item that continues the text of the last one is merged into it, unless that is signed.
 * @param {any[]} list
 * @param {any[]} items
 */
function mergeLists(list, items) {
  for (const item of items) {
    const last = list.at(-1);
    if (!continuableTypes.has(item?.type)) list.push(item);
    else if (last?.type === item.type && last.index === item.index && !last.signature) mergeDelta(last, item);
    else list.push(mergeDelta(emptyObject(), item));
  }
  return list;
}
