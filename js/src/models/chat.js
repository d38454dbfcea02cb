// Chat Completions, from OpenAI and from the many servers that copy it. A stream is stored as one chunk.
import { isObject } from "../json.js";
import { emptyObject, objectsIn, overlay, textIn } from "./format.js";
import { dataEvent, done } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/** The members of a delta that come in pieces, and those that some servers repeat in each chunk. */
const texts = new Set(["content", "refusal", "reasoning", "reasoning_content", "reasoning_text", "arguments", "input", "data", "transcript", "text", "summary", "thinking"]);
const labels = new Set(["role", "id", "type", "name", "format", "channel"]);
/** The types of the items of a list that continue the item before them. */
const continued = new Set(["reasoning.text", "reasoning.summary", "text", "thinking"]);

/** @type {Format} */
export const chat = {
  name: "chat",
  provider: "openai",
  path: /\/chat\/completions$/,
  accepts: ({ messages }) => Array.isArray(messages),
  inputsOf: ({ messages }) => objectsIn(messages).filter(({ role }) => ["user", "tool", "function"].includes(role))
    .map(({ role, content, tool_call_id }) => (role === "user" ? { asks: textIn(content) } : { answers: tool_call_id, result: textIn(content) })),
  joiner: () => new ChunkJoiner(),

  *eventsOf([{ choices, usage, ...head }], request) {
    // A program that has not asked for the chunk with the usage does not expect one without choices.
    const isApart = Boolean(request.stream_options?.include_usage);
    for (const [at, { index, delta, logprobs, ...end }] of choices.entries()) {
      for (const [n, part] of deltasOf(delta).entries()) yield dataEvent({ ...head, choices: [{ index, delta: part, logprobs: n === 0 ? logprobs : null, finish_reason: null }] });
      yield dataEvent({ ...head, choices: [{ index, delta: {}, ...end }], usage: usage && (isApart || at < choices.length - 1) ? undefined : usage });
    }
    if (usage && isApart) yield dataEvent({ ...head, choices: [], usage });
    yield dataEvent(done);
  },

  bodyOf: ([chunk]) => ({ ...chunk, choices: objectsIn(chunk.choices).map(({ delta }) => ({ message: delta })) }),
  isAnswer: ({ choices }) => Array.isArray(choices),
  piecesOf: ({ choices }) => piecesIn(choices[0]?.message),
  callsOf: ({ choices }) => objectsIn(choices[0]?.message?.tool_calls).map(({ id, function: called, custom }) =>
    (custom ? { id, name: custom.name, args: JSON.stringify(custom.input) } : { id, name: called?.name, args: called?.arguments })),
  usageOf: ({ model, usage, x_groq }) => {
    const { prompt_tokens, completion_tokens, prompt_tokens_details: input, completion_tokens_details: output } = usage ?? x_groq?.usage ?? {};
    return {
      model, inputTokens: prompt_tokens, outputTokens: completion_tokens, reasoningTokens: output?.reasoning_tokens,
      cachedInputTokens: input?.cached_tokens, cacheWriteInputTokens: input?.cache_write_tokens,
    };
  },
};

/** deltasOf splits a joined delta, because programs expect one kind of content in a chunk, and at most one call. @param {Json} delta */
function deltasOf({ content, tool_calls, ...rest }) {
  const thinks = content && Object.keys(rest).some((name) => name.startsWith("reasoning") && rest[name]);
  return [...(thinks ? [rest, { content }] : [{ ...rest, content }]), ...objectsIn(tool_calls).map((call) => ({ tool_calls: [call] }))];
}

/** @param {Json | undefined} message or a delta @returns {Piece[]} */
function piecesIn(message) {
  const { reasoning_content, reasoning, reasoning_text, content, refusal, audio } = message ?? {};
  const thinking = objectsIn(content).map((part) => textIn(part.thinking)).join("");
  return [{ kind: "REASONING", text: reasoning_content || reasoning || reasoning_text || thinking }, { kind: "TEXT", text: textIn(content) || refusal || audio?.transcript }];
}

class ChunkJoiner {
  #head = emptyObject();
  /** @type {Map<number, { choice: Json, delta: Json, calls: Json[] }>} */
  #choices = new Map();

  /** @param {Json} chunk */
  add({ choices, ...head }) {
    delete head.obfuscation;
    // Azure sends the results of its filters in chunks whose other members are empty.
    for (const name of ["id", "object", "model", "created"]) if (!head[name] && name in this.#head) delete head[name];
    overlay(this.#head, head);
    return objectsIn(choices).flatMap(({ index = 0, delta, logprobs, finish_reason, ...rest }) => {
      const joined = this.#choices.get(index) ?? { choice: emptyObject(), delta: emptyObject(), calls: [] };
      this.#choices.set(index, joined);
      const { tool_calls, ...said } = delta ?? {};
      overlay(joined.choice, { index, ...rest, finish_reason: finish_reason || null });
      join(joined.choice, { logprobs });
      join(joined.delta, said);
      for (const part of objectsIn(tool_calls)) join(callFor(joined.calls, part), part);
      return index === 0 ? piecesIn(said) : [];
    });
  }

  get frames() {
    const choices = [...this.#choices].sort(([a], [b]) => a - b).map(([, { choice, delta, calls }]) =>
      ({ ...choice, delta: { ...delta, tool_calls: calls.length > 0 ? calls.map((call, index) => ({ ...call, index })) : undefined } }));
    return [{ ...this.#head, choices }];
  }

  /** An answer with audio has no finish_reason. */
  get isComplete() {
    return this.#choices.size > 0 && [...this.#choices.values()].every(({ choice, delta }) => choice.finish_reason || delta.audio?.expires_at);
  }
}

/**
 * callFor returns the call that a part belongs to. Some servers give all calls the same index, or none.
 * @param {Json[]} calls
 * @param {Json} part
 */
function callFor(calls, { index, id, function: called }) {
  const last = calls.findLast((call) => typeof index !== "number" || call.index === index);
  const isNext = called?.name && last?.function?.name && (id ? id !== last.id : typeof index !== "number");
  return last && !isNext ? last : calls[calls.push(emptyObject()) - 1];
}

/**
 * join adds a delta to those before it.
 * @param {Json} into
 * @param {Json} delta
 */
function join(into, delta) {
  for (const [name, value] of Object.entries(delta)) {
    const before = into[name];
    if (value === null || value === undefined) into[name] = before === undefined ? value : before;
    else if (Array.isArray(value) || (typeof value === "string" && Array.isArray(before))) into[name] = joinLists(listOf(before), listOf(value));
    else if (isObject(value)) join((into[name] = isObject(before) ? before : emptyObject()), value);
    else if (typeof value !== "string" || typeof before !== "string") into[name] = value;
    else if (labels.has(name)) into[name] = value || before;
    else if (texts.has(name) || value !== before) into[name] = before + value;
  }
  return into;
}

/** Mistral sends the content as a list while it thinks, and as a text afterwards. @param {unknown} value @returns {any[]} */
const listOf = (value) => (Array.isArray(value) ? value : typeof value === "string" && value !== "" ? [{ type: "text", text: value }] : []);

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
