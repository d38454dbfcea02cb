// The durable fetch sees only the arguments of `fetch`. This file decides from the URL and the body whether they are a
// request to a model, and in which provider's format. It also removes a request's credentials from error messages.
import { isObject, tryParseJson } from "../json.js";
import { anthropic } from "./anthropic.js";
import { chat } from "./chat-completions.js";
import { objectsIn } from "./wire.js";
import { gemini } from "./gemini.js";
import { responses } from "./openai-responses.js";

/**
 * @typedef {Object} ModelRequest
 * @property {import("./wire.js").Format} format
 * @property {URL} url
 * @property {Record<string, any>} body
 * @property {string} [model]
 * @property {string} text of the body
 * @property {boolean} streams whether it asks for server-sent events
 * @property {boolean} isList whether it asks for the frames of a stream as a JSON array
 * @property {Headers} headers
 * @property {AbortSignal | undefined} signal
 * @property {import("./background-responses.js").Background} [retrieves] the background response that it polls for
 */

const formats = [chat, responses, anthropic, gemini];

/**
 * Returns the format of a stored reply.
 * @param {string} name
 */
export const formatNamed = (name) =>
  /** @type {import("./wire.js").Format} */ (formats.find((format) => format.name === name));

/** The APIs of Bedrock that runlog cannot read. They have a format of their own, or binary streams. */
const unreadPath = /\/model\/.+\/(converse|converse-stream|invoke-with-response-stream)$/;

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
  return { url, format: formats.find(({ path }) => path.test(pathname)) };
}

/**
 * Reads the arguments of `fetch`. The result has `request` if they are a request to a model. Reading can consume the
 * body, so the caller must send the returned `init` instead of its own.
 * @param {any} input
 * @param {RequestInit} [init]
 * @returns {Promise<{ request?: ModelRequest, init?: RequestInit, isUnread?: boolean }>} `isUnread` says that it is a
 *   request to a model, but in a format that runlog cannot read
 */
export async function readRequest(input, init) {
  const { url, format } = addressOf(input);
  const given = init?.body ?? undefined;
  if (!url || (init?.method ?? input.method)?.toUpperCase() !== "POST" || given instanceof FormData) return { init };
  if (!format) return { init, isUnread: unreadPath.test(url.pathname) };

  // Read the body. It is a string in `init`, or belongs to a Request, or is anything else that `fetch` accepts.
  /** @type {string | ArrayBuffer} */
  let bytes;
  if (typeof given === "string") bytes = given;
  else if (given === undefined && input.clone) bytes = await input.clone().arrayBuffer();
  else bytes = await new Response(given).arrayBuffer();
  const text = typeof bytes === "string" ? bytes : new TextDecoder().decode(bytes);
  const body = tryParseJson(text);
  // A Blob and URLSearchParams can be read twice, and they set the content type, so they stay.
  const resendableInit = given instanceof Blob || given instanceof URLSearchParams ? init : { ...init, body: bytes };
  if (!isObject(body)) return { init: resendableInit };
  // The URL fits a format, but the body does not. Bedrock's `/invoke` also serves models of other makers. A body with
  // `messages` or `prompt` is a request to one of those.
  if (!format.accepts(body))
    return {
      init: resendableInit,
      isUnread: url.pathname.endsWith("/invoke") && ("messages" in body || "prompt" in body),
    };

  // Gemini asks for a stream by its URL. Without `alt=sse`, the frames come as one JSON list. The other APIs have the
  // field `stream` in the body.
  const isGeminiStream = /streamGenerateContent\/?$/.test(url.pathname);
  const isList = isGeminiStream && url.searchParams.get("alt") !== "sse";
  const streams = format === gemini ? isGeminiStream && !isList : body.stream === true;
  const model = body.model ?? modelInPath.exec(url.pathname)?.[1];
  return {
    request: {
      format,
      url,
      body,
      model,
      text,
      streams,
      isList,
      headers: new Headers(init?.headers ?? input.headers),
      signal: init?.signal ?? input.signal,
    },
    init: resendableInit,
  };
}

/**
 * Returns a text without the credentials of a request. Errors of providers and of `fetch` can quote them.
 * @param {string} text
 * @param {ModelRequest} request
 */
export function redactCredentials(text, { url, headers, body }) {
  // The MCP servers that the provider calls have keys, too.
  const settings = objectsIn([body.tools, body.mcp_servers].flat())
    .flatMap((server) => Object.entries({ ...server, ...server.headers }))
    .filter(([, value]) => typeof value === "string");
  const values = [...headers, ...url.searchParams, ...settings]
    .filter(([name]) => /auth|key|token|secret|cookie|sig|credential|^code$/i.test(name))
    .map(([, value]) => value);
  // "Bearer KEY" also counts word by word. A value below 8 characters is a dummy key, and could be a normal word.
  const keys = [...values.flatMap((value) => [value, ...value.split(/[\s;,]+/)]), url.username]
    .filter((key) => key.length >= 8)
    .concat(url.password || []);
  // An error can quote a key as it is, from a URL, or from JSON.
  const forms = keys.flatMap((key) => [
    key,
    encodeURIComponent(key),
    JSON.stringify(key).slice(1, -1),
    key.replaceAll("/", "\\/"),
  ]);
  return forms.reduce((rest, form) => rest.replaceAll(form, "[redacted]"), text);
}
