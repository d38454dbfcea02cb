// The durable fetch sees only the arguments of `fetch`. This file decides from the URL and the body whether they are a
// request to a model, and in which provider's format.
import { isObject, tryParseJson } from "../json.js";
import { anthropic } from "./providers/anthropic.js";
import { chat } from "./providers/chat-completions.js";
import { gemini } from "./providers/gemini.js";
import { responses } from "./providers/openai-responses.js";

/**
 * @typedef {Object} ModelRequest
 * @property {import("./api-format.js").Format} format
 * @property {URL} url
 * @property {Record<string, any>} body
 * @property {string} [model]
 * @property {string} text of the body
 * @property {boolean} streams whether it asks for server-sent events
 * @property {boolean} wantsJsonArray whether it asks for the frames of a stream as a JSON array
 * @property {Headers} headers
 * @property {AbortSignal | undefined} signal
 * @property {import("./background-responses.js").Background} [polledResponse] the background response that it polls for
 */

const formats = [chat, responses, anthropic, gemini];

/**
 * Returns the format of a stored reply.
 * @param {string} name
 */
export const formatNamed = (name) =>
  /** @type {import("./api-format.js").Format} */ (formats.find((format) => format.name === name));

/** The APIs of Bedrock that runlog cannot read. They have a format of their own, or binary streams. */
const unsupportedPath = /\/model\/.+\/(converse|converse-stream|invoke-with-response-stream)$/;

/**
 * Finds the model in a path such as `/models/NAME:generateContent`. Of an ARN of Bedrock, only the last part counts.
 */
const modelInPath = /\/(?:models?|tunedModels|endpoints|deployments)\/(?:arn[:%].*?(?:\/|%2F))?([^/:%]+)/i;

/**
 * Returns the URL of a request, and the format that its path stands for.
 * @param {any} input
 */
export function addressOf(input) {
  const address = String(input?.url ?? input);
  if (!URL.canParse(address)) return { url: undefined, format: undefined };
  const url = new URL(address);
  const pathname = url.pathname.replace(/%3A/gi, ":").replace(/\/$/, "");
  return { url, format: formats.find(({ urlPath }) => urlPath.test(pathname)) };
}

/**
 * Reads the arguments of `fetch`. The result has `request` if they are a request to a model. Reading can consume the
 * body, so the caller must send the returned `init` instead of its own.
 * @param {any} input
 * @param {RequestInit} [init]
 * @returns {Promise<{ request?: ModelRequest, init?: RequestInit, hasUnsupportedFormat?: boolean }>}
 */
export async function readRequest(input, init) {
  const { url, format } = addressOf(input);
  const given = init?.body ?? undefined;
  if (!url || !isPost(input, init) || given instanceof FormData) return { init };
  if (!format) return { init, hasUnsupportedFormat: unsupportedPath.test(url.pathname) };

  const bytes = typeof given === "string" ? given : await readBytes(input, given);
  const text = typeof bytes === "string" ? bytes : new TextDecoder().decode(bytes);
  const body = tryParseJson(text);
  const resendableInit = withResendableBody(init, bytes);
  if (!isObject(body)) return { init: resendableInit };
  if (!format.isRequest(body)) return { init: resendableInit, hasUnsupportedFormat: isOtherBedrockModel(url, body) };

  const request = { format, url, body, model: modelOf(url, body), text, ...streamingOf(format, url, body) };
  return { request: { ...request, ...headersAndSignalOf(input, init) }, init: resendableInit };
}

/** @type {(input: any, init?: RequestInit) => boolean} */
export const asksForEmbeddings = (input, init) =>
  /\/embeddings\/?$/.test(addressOf(input).url?.pathname ?? "") && isPost(input, init);

/** @type {(input: any, init?: RequestInit) => boolean} */
const isPost = (input, init) => (init?.method ?? input.method)?.toUpperCase() === "POST";

/** @type {(input: any, init?: RequestInit) => Pick<ModelRequest, "headers" | "signal">} */
const headersAndSignalOf = (input, init) => ({
  headers: new Headers(init?.headers ?? input.headers),
  signal: init?.signal ?? input.signal,
});

/**
 * Reads a body that belongs to a Request, or is anything else that `fetch` accepts.
 * @param {any} input
 * @param {BodyInit | undefined} body
 * @returns {Promise<ArrayBuffer>}
 */
const readBytes = (input, body) =>
  (body === undefined && input.clone ? input.clone() : new Response(body)).arrayBuffer();

/**
 * Replaces a body that has been read. A Blob and URLSearchParams can be read twice, and they set the content type, so
 * they stay.
 * @param {RequestInit | undefined} init
 * @param {string | ArrayBuffer} bytes
 */
const withResendableBody = (init, bytes) =>
  init?.body instanceof Blob || init?.body instanceof URLSearchParams ? init : { ...init, body: bytes };

/**
 * Bedrock's `/invoke` also serves models of other makers than Anthropic. Their requests have `messages` or `prompt`.
 * @param {URL} url
 * @param {ModelRequest["body"]} body
 */
const isOtherBedrockModel = (url, body) => url.pathname.endsWith("/invoke") && ("messages" in body || "prompt" in body);

/** @type {(url: URL, body: ModelRequest["body"]) => string | undefined} */
const modelOf = (url, body) => body.model ?? modelInPath.exec(url.pathname)?.[1];

/**
 * Gemini asks for a stream by its URL. Without `alt=sse`, the frames come as one JSON list. The other APIs have the
 * field `stream` in the body.
 * @param {ModelRequest["format"]} format
 * @param {URL} url
 * @param {ModelRequest["body"]} body
 */
function streamingOf(format, url, body) {
  const isGeminiStream = /streamGenerateContent\/?$/.test(url.pathname);
  const wantsJsonArray = isGeminiStream && url.searchParams.get("alt") !== "sse";
  const streams = format === gemini ? isGeminiStream && !wantsJsonArray : body.stream === true;
  return { streams, wantsJsonArray };
}
