// What the package needs to know about the wire format of a provider, and functions for JSON whose form is not certain.
import { isObject } from "../json.js";
/** @import { Json, Kind } from "../types.js" */

/**
 * @typedef {Object} Piece a part of the model's output
 * @property {Kind | "TOOL"} kind `TOOL` marks the position of the call of a built-in tool
 * @property {unknown} [text]
 * @property {string | number} [block] a piece of another block begins another message
 * @property {string} [signature] of Anthropic's thinking
 * @property {string} [redacted] the data of Anthropic's redacted thinking
 * @typedef {{ id?: string, name: string, args: string }} Call `args` is JSON, unless the model has failed to write that
 * @typedef {{ id?: unknown, name: unknown, args: unknown }} SentCall a call as a later request repeats it
 * @typedef {{ id?: unknown, name?: unknown, content: unknown, failed?: boolean }} Result `content` is a text or a list
 *   of parts, in the form of the provider
 * @typedef {{ asks: string } | { calls: SentCall[] } | Result} Input a message of the user, a message or an item of the
 *   model, or the result of a call
 *
 * @typedef {Object} Joiner joins the frames of one stream
 * @property {(frame: Json) => Piece[]} add
 * @property {Json[]} frames what is stored of the frames so far
 * @property {(request: Json, isDone: boolean) => boolean} isComplete whether the reply has its end. `isDone`: the
 *   stream has ended with `[DONE]`
 * @property {boolean} [isOver] whether nothing can follow
 *
 * @typedef {Object} Format
 * @property {string} name
 * @property {string} provider
 * @property {RegExp} path
 * @property {(request: Json) => boolean} accepts
 * @property {(request: Json) => Input[]} inputsOf
 * @property {string[]} [echoes] the fields of a request that the reply repeats
 * @property {() => Joiner} joiner
 * @property {import("./stream-frames.js").DeltaForm} deltas
 * @property {(frames: Json[], request: Json) => Iterable<Json>} streamOf rebuilds a stream from joined frames, for a
 *   record without `sent`
 * @property {(stream: Json[]) => string[]} eventsOf
 * @property {(frames: Json[]) => Json} bodyOf returns as much of the reply without a stream as the next functions read
 * @property {(body: Json) => boolean} isReply
 * @property {(body: Json) => Piece[]} piecesOf
 * @property {(body: Json) => Call[]} callsOf
 * @property {(body: Json) => import("../../index.js").Usage[]} usageOf one entry for each pass of a model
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
 * Adds the counts that a provider has reported.
 * @param {...unknown} counts
 */
export const sum = (...counts) =>
  counts.some(Number.isFinite)
    ? counts.reduce((/** @type {number} */ total, count) => total + (Number(count) || 0), 0)
    : undefined;

/**
 * Returns the tokens of a reply. Some servers count reasoning only in the total.
 * @param {number | undefined} input
 * @param {number | undefined} output
 * @param {number | undefined} total
 */
export const outputOf = (input, output, total) =>
  Number(total) > (sum(input, output) ?? Infinity) ? Number(total) - (input ?? 0) : output;

/**
 * Returns an object for fields with any name, also `__proto__`.
 * @returns {Json}
 */
export const emptyObject = () => Object.create(null);

/**
 * Gives an object the fields of a later frame. `null` replaces nothing.
 * @param {Json} into
 * @param {Json} from
 */
export function overlay(into, from) {
  for (const [name, value] of Object.entries(from)) into[name] = value ?? into[name] ?? null;
}
