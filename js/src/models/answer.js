// The answer of a model: how it is read, what is stored of it, and how it is rebuilt. docs/internals/storage.md has the stored form.
import { asSent } from "../cluster/history.js";
import { shortIdOf } from "../conversation/call-ids.js";
import { isObject } from "../json.js";
import { throwErrorIn } from "./failure.js";
import { objectsIn, sum } from "./format.js";
import { framesOf } from "./sse.js";
/** @import { Attempt, Json, ModelRequest } from "../types.js" */

/**
 * @typedef {Object} Answer
 * @property {string} format
 * @property {Record<string, string>} headers
 * @property {Json} [body] of an answer without a stream
 * @property {Json[]} [frames] of a stream, joined
 * @property {string[]} [echoed] the members that have repeated the request, and are null
 * @property {string} [signedWith] for Anthropic: the digest of the system prompt and the tools
 * @property {true} [textOnly] the prompt had no attachment
 * @property {string[]} [attachments]
 * @property {string} [model] as the request has named it
 * @property {string} [messageId] the ids of its messages begin with this. A silent answer has none
 * @property {string[]} [callIds] the ids of the calls in the conversation, if they are not those of the provider
 */

/** @param {Response} response */
export const keptHeaders = ({ headers }) => Object.fromEntries([...headers].filter(([name]) => name === "x-request-id" || name === "request-id"));

/**
 * isEventStream is true for all but JSON if the request asks for a stream, because some servers do not name the type.
 * @param {ModelRequest} request
 * @param {Response} response
 */
export const isEventStream = ({ streams }, { headers }) => (streams ? !/\bjson\b/i.test(headers.get("content-type") ?? "") : /event-stream/i.test(headers.get("content-type") ?? ""));

/**
 * readAnswer reads a response with the status 200. It throws unless that is a whole answer.
 * @param {ModelRequest} request
 * @param {Response} response
 * @param {Pick<Attempt["step"], "key" | "usage">} step
 * @param {Pick<import("./speaker.js").Speaker, "say" | "call" | "hasSpoken">} [speaker]
 * @param {Set<string>} [taken] the ids that its calls must not have. It adds theirs
 * @param {() => Promise<Array<{ id: string }>>} [earlierCalls] those that can still get a result, also if the prompt lacks them
 * @returns {Promise<Answer>}
 */
export async function readAnswer(request, response, step, speaker, taken = new Set(), earlierCalls = async () => []) {
  const { format } = request;
  /** @type {Answer} */
  const answer = { format: format.name, headers: keptHeaders(response) };
  const whole = isEventStream(request, response) ? undefined : await response.json();
  if (isObject(whole)) {
    step.usage(tokensOf(request, whole));
    throwErrorIn(whole);
    if (!format.isAnswer(whole)) throw new Error("the body is not the answer of a model");
    answer.body = whole;
  } else {
    answer.frames = await joined(request, Array.isArray(whole) ? whole : framesOf(/** @type {any} */ (response.body)), step, speaker);
  }
  const newId = (/** @type {number} */ at) => `call_${step.key.slice(0, 16)}_${at}`;
  if (idsIn(answer.body ?? answer.frames).length > 0) replaceRepeatedIds(request, answer, newId, await earlierCalls());
  const body = bodyOf(request, answer);
  if (!speaker?.hasSpoken) for (const piece of format.piecesOf(body)) speaker?.say(piece);

  const ids = format.callsOf(body).map(({ id }) => id), short = await Promise.all(ids.map((id) => shortIdOf(id) ?? id));
  const callIds = short.map((id, at) => (typeof id === "string" && id !== "" && short.indexOf(id) === at && !taken.has(id) ? id : newId(at)));
  for (const id of callIds) taken.add(id);
  if (callIds.some((id, at) => id !== ids[at])) answer.callIds = callIds;
  speaker?.call(callsIn(request, answer));

  const echoed = format.echoes?.filter((name) => (request.body[name] ?? null) !== null && name in body) ?? [];
  for (const name of echoed) body[name] = null;
  return echoed.length > 0 ? { ...answer, echoed } : answer;
}

/**
 * replaceRepeatedIds gives a call another id if the prompt or the answer has it already. A history must have unique ids, so the prompts
 * of later runs would otherwise differ from those of this one. A provider that keeps the conversation needs its own ids.
 * @param {ModelRequest} request
 * @param {Answer} answer
 * @param {(at: number) => string} newId
 * @param {Array<{ id: string }>} earlier
 */
function replaceRepeatedIds({ body }, answer, newId, earlier) {
  if (body.previous_response_id || body.conversation || body.thread || body.n > 1) return;
  const used = new Set([...idsIn(body.messages ?? body.input).map(([call, name]) => call[name]), ...earlier.map(({ id }) => asSent(id))]);
  for (const [at, [call, name]] of idsIn(answer.body ?? answer.frames).entries()) {
    if (call[name] && used.has(call[name])) call[name] = newId(at);
    used.add(call[name]);
  }
}

/** idsIn finds the calls of OpenAI and Anthropic, each with the name of its id. @param {unknown} value @returns {Array<[Json, string]>} */
function idsIn(value) {
  if (!isObject(value)) return Array.isArray(value) ? value.flatMap(idsIn) : [];
  if (value.type === "tool_use") return [[value, "id"]];
  if (value.type === "function_call" || value.type === "custom_tool_call") return [[value, "call_id"]];
  if (value.tool_calls) return objectsIn(value.tool_calls).map((call) => [call, "id"]);
  return ["choices", "message", "delta", "response", "output", "content", "content_block"].flatMap((name) => idsIn(value[name]));
}

/**
 * @param {ModelRequest} request
 * @param {Iterable<Json> | AsyncIterable<Json>} frames
 * @param {Parameters<typeof readAnswer>[2]} step
 * @param {Parameters<typeof readAnswer>[3]} speaker
 */
async function joined(request, frames, step, speaker) {
  const joiner = request.format.joiner();
  try {
    for await (const frame of frames) {
      throwErrorIn(frame);
      for (const piece of joiner.add(frame)) speaker?.say(piece);
      if (joiner.isOver) break;
    }
  } finally {
    step.usage(tokensOf(request, request.format.bodyOf(joiner.frames))); // half an answer has a price, too
  }
  if (!joiner.isComplete) throw new Error("the stream has ended before the answer");
  return joiner.frames;
}

/**
 * @param {ModelRequest} request
 * @param {Json} body
 */
function tokensOf({ format, body: asked }, body) {
  const { model, ...counts } = format.usageOf(body);
  const valid = Object.fromEntries(Object.entries(counts).filter(([, count]) => Number.isSafeInteger(count) && Number(count) >= 0));
  return { provider: format.provider, model: [model, asked.model].find((name) => typeof name === "string" && name !== ""), ...valid, totalTokens: sum(valid.inputTokens, valid.outputTokens) };
}

/**
 * @param {Pick<ModelRequest, "format">} request
 * @param {Answer} answer
 */
export const bodyOf = ({ format }, { body, frames = [] }) => body ?? format.bodyOf(frames);

/**
 * callsIn returns the calls of an answer, with their ids in the conversation and those of the provider.
 * @param {ModelRequest} request
 * @param {Answer} answer
 */
export const callsIn = (request, answer) => request.format.callsOf(bodyOf(request, answer)).map(({ id, name, args }, at) =>
  ({ id: answer.callIds?.[at] ?? String(id), sentId: id, name: String(name || "unnamed"), args: (typeof args === "string" ? args : JSON.stringify(args)) || "{}" }));

/**
 * rebuilt returns the body that the library gets.
 * @param {ModelRequest} request
 * @param {Answer} stored
 * @returns {{ json: string } | { events: string[] }}
 */
export function rebuilt(request, stored) {
  const answer = stored.echoed ? structuredClone(stored) : stored;
  for (const name of answer.echoed ?? []) bodyOf(request, answer)[name] = request.body[name] ?? null;
  if (!answer.frames || request.isList) return { json: JSON.stringify(answer.frames ?? answer.body) };
  return { events: [...request.format.eventsOf(answer.frames, request.body)] };
}
