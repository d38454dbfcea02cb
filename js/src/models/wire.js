// The durable fetch understands four APIs: Chat Completions, OpenAI's Responses, Anthropic's Messages and Gemini. Each
// has a file that implements `Format`, which is defined here. A frame is one JSON event of a streamed reply. A built-in
// tool is one that the provider defines, such as web search.
//
// The functions below read a provider's JSON, in which any field can be missing or have another type.
import { isObject } from "../json.js";
/** @import { Json, Kind } from "../types.js" */

/**
 * @typedef {Object} Piece a part of the model's output, which readers of the run see live
 * @property {Kind | "TOOL"} kind `TOOL` marks the position of the call of a built-in tool
 * @property {unknown} [text]
 * @property {string | number} [block] the content block that it belongs to. Each block becomes its own message
 * @property {string} [signature] of Anthropic's thinking
 * @property {string} [redacted] the data of Anthropic's redacted thinking
 * @typedef {{ id?: string, name: string, args: string }} Call `args` is JSON, unless the model has failed to write that
 * @typedef {{ id?: unknown, name: unknown, args: unknown }} SentCall a call as a later request repeats it
 * @typedef {{ id?: unknown, name?: unknown, content: unknown, failed?: boolean }} Result `content` is a text or a list
 *   of parts, in the form of the provider
 * @typedef {{ asks: string } | { calls: SentCall[] } | Result} Input an entry of a request's conversation: a user
 *   message (`asks` is its text), a message of the model with its tool calls, or a tool result
 *
 * @typedef {Object} Joiner joins the frames of one stream
 * @property {(frame: Json) => Piece[]} add merges a frame, and returns its new output
 * @property {Json[]} frames what is stored of the frames so far
 * @property {(request: Json, isDone: boolean) => boolean} isComplete whether the reply has its end. `isDone`: the
 *   stream has ended with `[DONE]`
 * @property {boolean} [isOver] whether nothing can follow
 *
 * @typedef {Object} Format
 * @property {string} name
 * @property {string} provider
 * @property {RegExp} path matches the URL path of the API
 * @property {(request: Json) => boolean} accepts whether a request body has this format
 * @property {(request: Json) => Input[]} inputsOf returns the conversation of a request body
 * @property {string[]} [echoes] the fields of a request that the reply repeats
 * @property {() => Joiner} joiner returns a new Joiner for one stream
 * @property {import("./stream-compaction.js").DeltaForm} deltas which frames of a stream can be merged
 * @property {(frames: Json[], request: Json) => Iterable<Json>} streamOf generates a stream from joined frames, if the
 *   original stream is not stored
 * @property {(stream: Json[]) => string[]} eventsOf encodes frames as server-sent events
 * @property {(frames: Json[]) => Json} bodyOf converts joined frames into the body of a reply without a stream, as far
 *   as the following functions read it
 * @property {(body: Json) => boolean} isReply whether a body is a model's reply
 * @property {(body: Json) => Piece[]} piecesOf returns the output of a reply
 * @property {(body: Json) => Call[]} callsOf returns its calls of the program's tools
 * @property {(body: Json) => import("../../index.js").Usage[]} usageOf returns its tokens, for each pass of a model
 */

/**
 * Returns the objects of a list. Anything else has none.
 * @param {unknown} list
 */
export const objectsIn = (list) => (Array.isArray(list) ? list.filter(isObject) : []);

/**
 * Returns a text, or the texts of a list of parts.
 * @param {unknown} content
 */
export const textIn = (content) =>
  typeof content === "string"
    ? content
    : objectsIn(content)
        .map(({ text }) => (typeof text === "string" ? text : ""))
        .join("");

/**
 * Adds the token counts that a provider has reported. It returns undefined if there are none.
 * @param {...unknown} counts
 */
export const sum = (...counts) =>
  counts.some(Number.isFinite)
    ? counts.reduce((/** @type {number} */ total, count) => total + (Number(count) || 0), 0)
    : undefined;

/**
 * Returns the output tokens of a reply, with its reasoning. Some servers count reasoning only in the total.
 * @param {number | undefined} input
 * @param {number | undefined} output
 * @param {number | undefined} total
 */
export function outputTokensOf(input, output, total) {
  const reported = sum(input, output);
  const totalHasMore = reported !== undefined && Number(total) > reported;
  return totalHasMore ? Number(total) - (input ?? 0) : output;
}

/**
 * Returns an object for fields with any name, also `__proto__`.
 * @returns {Json}
 */
export const emptyObject = () => Object.create(null);

/**
 * Copies the fields of a later frame into an object. `null` does not overwrite an earlier value.
 * @param {Json} into
 * @param {Json} from
 */
export function overlay(into, from) {
  for (const [name, value] of Object.entries(from)) into[name] = value ?? into[name] ?? null;
}
