// The durable fetch understands four APIs: Chat Completions, OpenAI's Responses, Anthropic's Messages and Gemini. Each
// has a file that implements the interface `Format`, which is defined here.
//
// A frame is one JSON event of a streamed reply. To join frames is to merge their deltas, for storing. A built-in tool
// is one that the provider defines, such as web search.
/** @import { Json, Kind } from "../types.js" */

/**
 * @typedef {Object} Format
 * @property {string} name as a step record stores it
 * @property {string} provider
 *
 * Requests:
 * @property {RegExp} urlPath matches the URL path of the API
 * @property {(request: Json) => boolean} isRequest whether a request body has this format
 * @property {(request: Json) => Input[]} inputsOf returns the conversation of a request body
 *
 * Replies without a stream:
 * @property {(body: Json) => boolean} isReply whether a body is a model's reply
 * @property {(body: Json) => Piece[]} piecesOf returns the output of a reply
 * @property {(body: Json) => Call[]} callsOf returns its calls of the program's tools
 * @property {(body: Json, request: Json) => import("./providers/built-in-tools-and-sources.js").Extra[]} extrasOf
 *   returns its calls of built-in tools, its cited sources and its files
 * @property {string[]} [echoedFields] the fields of a request that the reply repeats
 *
 * Streams:
 * @property {() => Joiner} newJoiner returns a Joiner for one stream
 * @property {(frames: Json[]) => Json} bodyOf converts joined frames into the body of a reply without a stream, as far
 *   as the functions above read it
 * @property {import("./stream-compaction.js").DeltaPatterns} deltaPatterns how to compact the original stream, which is
 *   stored beside the joined frames
 * @property {(frames: Json[], request: Json) => Iterable<Json>} generateStream generates a stream from joined frames,
 *   if the original stream is not stored
 * @property {(stream: Json[]) => string[]} encodeEvents encodes frames as server-sent events
 */

/**
 * @typedef {Object} Joiner joins the frames of one stream
 * @property {(frame: Json) => Piece[]} add merges a frame, and returns its new output
 * @property {Json[]} frames what is stored of the frames so far
 * @property {(request: Json, isDone: boolean) => boolean} isComplete is called after the stream has ended, and reports
 *   whether the frames are a whole reply. `isDone` says that the stream has ended with `[DONE]`
 * @property {() => Json} [bodySoFar] returns the finished parts of the reply as a body, if `frames` lacks them
 * @property {boolean} [isOver] whether the format's final frame has come, so that the caller can stop reading
 */

/**
 * @typedef {Object} Piece a part of the model's output, which readers of the run see live
 * @property {Kind | "TOOL"} kind `TOOL` marks the position of the call of a built-in tool
 * @property {unknown} [text]
 * @property {string | number} [block] the content block that it belongs to. Each block becomes its own message
 * @property {string} [signature] of Anthropic's thinking
 * @property {string} [redacted] the data of Anthropic's redacted thinking
 */

/**
 * @typedef {{ id?: string, name: string, args: string }} Call `args` is JSON, unless the model has failed to write that
 */

/**
 * @typedef {UserMessage | ModelMessage | Result} Input an entry of a request's conversation. Step names have digests of
 *   these, so the names of their fields must stay
 * @typedef {{ asks: string }} UserMessage `asks` is its text
 * @typedef {{ calls: SentCall[] }} ModelMessage
 * @typedef {{ id?: unknown, name: unknown, args: unknown }} SentCall a call as a later request repeats it
 * @typedef {{ id?: unknown, name?: unknown, content: unknown, failed?: boolean }} Result `content` is a text or a list
 *   of parts, in the form of the provider
 */

export {};
