// A call of `fetch`, read as a request to a model.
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
 * @property {import("./background-responses.js").Background} [retrieves]
 */

const formats = [chat, responses, anthropic, gemini];

/**
 * Returns the format of a stored reply.
 * @param {string} name
 */
export const formatNamed = (name) =>
  /** @type {import("./wire.js").Format} */ (formats.find((format) => format.name === name));

/** Bedrock has a format of its own, and its streams are binary. */
const unreadPath = /\/model\/.+\/(converse|converse-stream|invoke-with-response-stream)$/;

/** Google, Azure and Bedrock name the model in the address. Of an ARN, only the last part counts. */
const modelInPath = /\/(?:models?|tunedModels|endpoints|deployments)\/(?:arn[:%].*?(?:\/|%2F))?([^/:%]+)/i;

/**
 * Returns the URL of a request, and the format that its path stands for.
 * @param {any} input
 */
export function addressOf(input) {
  const address = String(input?.url ?? input);
  const url = URL.canParse(address) ? new URL(address) : undefined;
  return {
    url,
    format: url && formats.find(({ path }) => path.test(url.pathname.replace(/%3A/gi, ":").replace(/\/$/, ""))),
  };
}

/**
 * Returns the request to a model, if it is one. In both cases `init` has a body that can be sent again.
 * @param {any} input
 * @param {RequestInit} [init]
 * @returns {Promise<{ request?: ModelRequest, init?: RequestInit, isUnread?: boolean }>} `isUnread`: it asks a model in
 *   another format
 */
export async function readRequest(input, init) {
  const { url, format } = addressOf(input);
  const given = init?.body ?? undefined;
  if (!url || (init?.method ?? input.method)?.toUpperCase() !== "POST" || given instanceof FormData) return { init };
  if (!format) return { init, isUnread: unreadPath.test(url.pathname) };

  /** @type {string | ArrayBuffer} */
  let bytes;
  if (typeof given === "string") bytes = given;
  else if (given === undefined && input.clone) bytes = await input.clone().arrayBuffer();
  else bytes = await new Response(given).arrayBuffer();
  const text = typeof bytes === "string" ? bytes : new TextDecoder().decode(bytes);
  const body = tryParseJson(text);
  const again = given instanceof Blob || given instanceof URLSearchParams ? init : { ...init, body: bytes };
  if (!isObject(body)) return { init: again };
  if (!format.accepts(body))
    return { init: again, isUnread: url.pathname.endsWith("/invoke") && ("messages" in body || "prompt" in body) };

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
    init: again,
  };
}

/**
 * Returns a text without the credentials of a request. Errors of providers and of `fetch` can quote them.
 * @param {string} text
 * @param {ModelRequest} request
 */
export function withoutKeys(text, { url, headers, body }) {
  // The MCP servers that the provider calls have keys, too.
  const settings = objectsIn([body.tools, body.mcp_servers].flat())
    .flatMap((server) => Object.entries({ ...server, ...server.headers }))
    .filter(([, value]) => typeof value === "string");
  const values = [...headers, ...url.searchParams, ...settings]
    .filter(([name]) => /auth|key|token|secret|cookie|sig|credential|^code$/i.test(name))
    .map(([, value]) => value);
  // A shorter key is the placeholder for a local server, and could be a word of the text.
  const keys = [...values.flatMap((value) => [value, ...value.split(/[\s;,]+/)]), url.username]
    .filter((key) => key.length >= 8)
    .concat(url.password || []);
  const forms = keys.flatMap((key) => [
    key,
    encodeURIComponent(key),
    JSON.stringify(key).slice(1, -1),
    key.replaceAll("/", "\\/"),
  ]);
  return forms.reduce((rest, form) => rest.replaceAll(form, "[redacted]"), text);
}
