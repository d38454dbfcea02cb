// The value that the step of a model call stores (`Reply`), and two functions that read it. Python writes the same
// value, and nodes read it, so it must stay stable. A streamed reply of OpenAI's Chat Completions is stored as:
//
//   { "format": "chat", "headers": { "x-request-id": "req_1" }, "model": "gpt-5", "messageId": "…", "textOnly": true,
//     "frames": [{ "choices": [{ "delta": { "content": "Take a coat." }, … }], … }] }
//
// A *frame* is one JSON event of a stream. The provider has sent many, whose deltas were *joined*. A `shown` record is
// stored with events outside a step, and tells a later host not to append them again.
//
// The end of this file lists what else the log stores about model calls: failures, metadata and the steps of tools.
/** @import { Json, ModelRequest } from "../types.js" */

/**
 * @typedef {Object} Reply
 *
 * What the provider has sent. A reply has either `body` or `frames`.
 * @property {string} format the name of the API
 * @property {Record<string, string>} headers only the provider's request id
 * @property {Json} [body] of a reply without a stream
 * @property {Json[]} [frames] of a stream, joined. By format:
 *   - `chat`: one chunk with all choices
 *   - `responses`: the last event
 *   - `anthropic`: all events but `ping`. A block is one entry with `index`, `content_block` and `deltas`
 *   - `gemini`: one response. A part with a signature is not joined
 * @property {string} [sent] the stream as it came, with known deltas joined. It is a JSON list of frames, compressed
 *   with zlib, as base64. In it, `{"runlog.same":PATH}` means a value in `frames`. Without it, the stream is generated
 *   from `frames`
 * @property {string[]} [echoed] for `responses`: the fields that have repeated the request. They are stored as null
 * @property {import("./background-responses.js").Background} [background] is set if OpenAI has queued the request, and
 *   the program polls for the reply. It has the response's `id` and `model`, and whether the reply stays out of the
 *   conversation (`isSilent`). The poll that has found the finished reply adds `hasEnded`
 *
 * How the reply appears in the conversation. A node finds the reply for a prompt by `format`, `model` and `messageId`.
 * @property {string} [model] as the request has named it
 * @property {string} [messageId] the ids of its messages begin with this. A reply outside the conversation has none
 * @property {string[]} [callIds] the ids of the calls in the conversation, if they are not those of the provider
 * @property {Array<[unknown, string]>} [openCalls] the calls of built-in tools without a result: the id of the
 *   provider, and that in the conversation
 * @property {{ runId: string, places: import("./built-in-tool-events.js").ExtraIds[] }} [late] the calls of built-in
 *   tools, sources and files that did not fit into the append of the step's record. A host of the run `runId` appends
 *   each later, with a `shown` record, so that no other host repeats it. `places` has the index and the ids of each
 *
 * Facts about the request.
 * @property {string} [askedAt] for a reply with calls: a digest of the tool results in its request. A later request
 *   with the same digest is a retry, and so has no results for these calls
 * @property {string} [signedWith] for Anthropic: the digest of the system prompt and the tools
 * @property {string[]} [attachments] the digests of the prompt's last 32 attachments
 * @property {true} [textOnly] the prompt had no attachment
 * @property {string[]} [promptFor] the models for which this call shows whether the attachments work. The first is the
 *   model of the request. If a run builds its prompt with `historyFor` only for `a`, and then sends it to `b`, the list
 *   is `["b","a"]`. A record without a name counts for all models
 */

/**
 * Returns a reply as the body of a response without a stream, even if it came as a stream.
 * @param {Pick<ModelRequest, "format">} request
 * @param {Reply} reply
 */
export const bodyOf = ({ format }, { body, frames = [] }) => body ?? format.bodyOf(frames);

/**
 * Returns the tool calls of a reply. `id` is the id in the conversation, and `sentId` the one that the provider's SDK
 * knows.
 * @param {Pick<ModelRequest, "format">} request
 * @param {Reply} reply
 */
export const callsIn = (request, reply) =>
  request.format.callsOf(bodyOf(request, reply)).map(({ id, name, args }, at) => ({
    id: reply.callIds?.[at] ?? String(id),
    sentId: id,
    name: String(name || "unnamed"),
    args: (typeof args === "string" ? args : JSON.stringify(args)) || "{}",
  }));

// What else the log has about model calls, in the same stable form:
//
// A failed step has no `Reply`. Its `cause` is a `ModelError`, with the HTTP `status`, and the body as `message`. Its
// `code` is `model_refused` or `model_aborted`, or `model_broke_off` if the SDK had already got the head of a stream.
//
// The metadata of Anthropic's thinking has a copy of `signedWith` in `runlog.signedWith`, and the digest of the
// request's messages in `runlog.signedAfter`. The metadata of a call with a shortened id has the original id.
//
// Further steps:
//   - `call:…`: a tool whose result is not part of the conversation
//   - `call:NAME:DIGEST:unsure`: a tool that fits several of the model's calls, so none gets its result. They get their
//     results from the next request, each with a `shown` record
//   - `history:results`: the log position up to which a prompt takes results for the calls of earlier runs
//   - `denial:CALL`: the result of a tool call whose approval was denied
