// Chat Completions, from OpenAI and from the many servers that copy it. A stream is joined into one chunk.
import { isObject, tryParseJson } from "../json.js";
import { emptyObject, objectsIn, outputOf, overlay, textIn } from "./wire.js";
import { dataEvent, done } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/** The fields of a delta that come in pieces. */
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
/** The fields that some servers repeat in each chunk. */
const labelFields = new Set(["role", "id", "type", "name", "format", "channel"]);
/** The types of the items of a list that continue the item before them. */
const continued = new Set(["reasoning.text", "reasoning.summary", "text", "thinking"]);

/** @type {Format} */
export const chat = {
  name: "chat",
  provider: "openai",
  path: /\/chat\/completions$/,
  accepts: ({ messages }) => Array.isArray(messages),
  inputsOf: ({ messages }) => objectsIn(messages).flatMap(inputsIn),
  joiner: () => new ChunkJoiner(),
  deltas: {
    grows:
      /^\.choices\.(logprobs\.\w+|delta\.(content((\.thinking)?\.text)?|refusal|reasoning(_content|_text|_details\.(text|summary))?|tool_calls\.(function\.arguments|custom\.input)))$/,
    counts: /^\.(obfuscation|p|created|usage)$/,
    lanes: /^\.choices(\.delta\.tool_calls)?\.index$/,
    says: /^\.choices\.(?!\w*(finish_reason|filter_results))/,
  },
  eventsOf: (stream) => [...stream, done].map(dataEvent),

  *streamOf([{ choices, usage, ...head }], request) {
    // A program that has not asked for the chunk with the usage does not expect one without choices.
    const isApart = Boolean(request.stream_options?.include_usage);
    for (const [at, { index, delta, logprobs, ...end }] of choices.entries()) {
      for (const [n, part] of deltasOf(delta).entries())
        yield { ...head, choices: [{ index, delta: part, logprobs: n === 0 ? logprobs : null, finish_reason: null }] };
      yield {
        ...head,
        choices: [{ index, delta: {}, ...end }],
        usage: usage && (isApart || at < choices.length - 1) ? undefined : usage,
      };
    }
    if (usage && isApart) yield { ...head, choices: [], usage };
  },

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
        outputTokens: outputOf(input, output, total),
        totalTokens: total,
        reasoningTokens: used.completion_tokens_details?.reasoning_tokens,
        cachedInputTokens:
          details?.cached_tokens ?? used.prompt_cache_hit_tokens ?? used.cached_tokens ?? used.num_cached_tokens,
        cacheWriteInputTokens: details?.cache_write_tokens,
      },
    ];
  },
};

/**
 * Snowflake sends an empty `custom` beside each `function`.
 * @param {Json} call
 */
const callOf = ({ id, type, function: called, custom }) =>
  custom && (type === "custom" || !called)
    ? { id, name: custom.name, args: JSON.stringify(custom.input) }
    : { id, name: called?.name, args: called?.arguments };

/**
 * @param {Json} message
 * @returns {import("./wire.js").Input[]}
 */
function inputsIn({ role, content, tool_calls, tool_call_id }) {
  if (role === "user") return [{ asks: textIn(content) }];
  if (role === "assistant") return [{ calls: objectsIn(tool_calls).map(callOf) }];
  return role === "tool" || role === "function" ? [{ id: tool_call_id, content }] : [];
}

/**
 * Splits a joined delta, because programs expect one kind of content in a chunk, and at most one call.
 * @param {Json} delta
 */
function deltasOf({ content, tool_calls, ...rest }) {
  const thinks = content && Object.keys(rest).some((name) => name.startsWith("reasoning") && rest[name]);
  return [
    ...(thinks ? [rest, { content }] : [{ ...rest, content }]),
    ...objectsIn(tool_calls).map((call) => ({ tool_calls: [call] })),
  ];
}

/**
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
    ...objectsIn(executed_tools).map(({ index }) => /** @type {Piece} */ ({ kind: "TOOL", block: index })),
    { kind: "TEXT", text: textIn(content) + textIn(refusal) + textIn(audio?.transcript) },
  ];
}

/** Joins the chunks of a stream into one chunk. */
class ChunkJoiner {
  #head = emptyObject();
  /** @type {Map<number, { choice: Json, delta: Json, calls: Json[] }>} */
  #choices = new Map();

  /** @param {Json} chunk */
  add({ choices, ...head }) {
    delete head.obfuscation;
    // Azure sends the results of its filters in chunks whose other fields are empty.
    for (const name of ["id", "object", "model", "created"]) if (!head[name] && name in this.#head) delete head[name];
    overlay(this.#head, head);
    return objectsIn(choices).flatMap(({ index = 0, delta, logprobs, finish_reason, ...rest }) => {
      const joined = this.#choices.get(index) ?? { choice: emptyObject(), delta: emptyObject(), calls: [] };
      this.#choices.set(index, joined);
      const { tool_calls, ...output } = delta ?? {};
      overlay(joined.choice, { index, ...rest, finish_reason: finish_reason || null });
      join(joined.choice, { logprobs });
      join(joined.delta, output);
      for (const part of objectsIn(tool_calls)) join(callFor(joined.calls, part), part);
      return index === 0 ? piecesIn(output) : [];
    });
  }

  get frames() {
    const choices = [...this.#choices]
      .sort(([a], [b]) => a - b)
      .map(([, { choice, delta, calls }]) => ({
        ...choice,
        delta: {
          ...delta,
          tool_calls: calls.length > 0 ? calls.map((call, index) => ({ ...call, index })) : undefined,
        },
      }));
    return [{ ...this.#head, choices }];
  }

  /**
   * Some servers send no finish_reason. A gateway can add `[DONE]` to half a reply, but not the usage that the
   * request asks for.
   * @type {import("./wire.js").Joiner["isComplete"]}
   */
  isComplete(request, isDone) {
    const isCut = [...this.#choices.values()].some(({ calls }) =>
      calls.some((call) => tryParseJson(textIn(call.function?.arguments) || "{}") === undefined),
    );
    if (this.#choices.size === 0) return false;
    const hasUsageIfRequested = this.#head.usage || !request.stream_options?.include_usage;
    if (isDone && !isCut && hasUsageIfRequested) return true;
    return [...this.#choices.values()].every(({ choice, delta }) => choice.finish_reason || delta.audio?.expires_at);
  }
}

/**
 * Returns the call that a part belongs to. Some servers give all calls the same index, or none.
 * @param {Json[]} calls
 * @param {Json} part
 */
function callFor(calls, { index, id, function: called }) {
  const last = calls.findLast((call) => typeof index !== "number" || call.index === index);
  const isNext = called?.name && last?.function?.name && (id ? id !== last.id : typeof index !== "number");
  if (last && !isNext) return last;
  const call = emptyObject();
  calls.push(call);
  return call;
}

/**
 * Adds a delta to those before it.
 * @param {Json} into
 * @param {Json} delta
 */
function join(into, delta) {
  for (const [name, value] of Object.entries(delta)) {
    const before = into[name];
    if (value === null || value === undefined) {
      if (before === undefined) into[name] = value;
    } else if (Array.isArray(value) || (typeof value === "string" && Array.isArray(before))) {
      into[name] = joinLists(listOf(before), listOf(value));
    } else if (isObject(value)) {
      if (!isObject(before)) into[name] = emptyObject();
      join(into[name], value);
    } else if (typeof value !== "string" || typeof before !== "string") {
      into[name] = value;
    } else if (labelFields.has(name)) {
      into[name] = value || before;
    } else if (textFields.has(name) || value !== before) {
      into[name] = before + value; // an unknown field counts as a text unless it repeats
    }
  }
  return into;
}

/**
 * Mistral sends the content as a list while it thinks, and as a text afterwards.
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
 * @param {any[]} list
 * @param {any[]} items
 */
function joinLists(list, items) {
  for (const item of items) {
    const last = list.at(-1);
    if (!continued.has(item?.type)) list.push(item);
    else if (last?.type === item.type && last.index === item.index && !last.signature) join(last, item);
    else list.push(join(emptyObject(), item));
  }
  return list;
}
