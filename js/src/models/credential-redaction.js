// The errors of a provider and of `fetch` can quote the API key of a request. Such an error is stored in the step
// record, so this file removes the request's credentials from it first.
import { objectsIn } from "./providers/provider-json.js";
/** @import { ModelRequest } from "../types.js" */

/** The names of the headers, URL parameters and settings that have a credential. */
const credentialName = /auth|key|token|secret|cookie|sig|credential|^code$/i;

/** A value with fewer characters is not redacted. It is a dummy key such as "none", and could be a normal word. */
const minKeyLength = 8;

/**
 * Returns a text without the credentials of a request.
 * @param {string} text
 * @param {ModelRequest} request
 */
export function redactCredentials(text, request) {
  const quotes = credentialsOf(request).flatMap(quotedFormsOf);
  return quotes.reduce((rest, quote) => rest.replaceAll(quote, "[redacted]"), text);
}

/** @param {ModelRequest} request */
function credentialsOf({ url, headers, body }) {
  // The MCP servers that the provider calls have keys, too.
  const serverSettings = objectsIn([body.tools, body.mcp_servers].flat())
    .flatMap((server) => Object.entries({ ...server, ...server.headers }))
    .filter(([, value]) => typeof value === "string");
  const values = [...headers, ...url.searchParams, ...serverSettings]
    .filter(([name]) => credentialName.test(name))
    .map(([, value]) => value);
  // "Bearer KEY" also counts word by word.
  const valuesAndWords = values.flatMap((value) => [value, ...value.split(/[\s;,]+/)]);
  const keys = [...valuesAndWords, url.username].filter((key) => key.length >= minKeyLength);
  // The password of a URL is redacted at any length.
  return url.password ? [...keys, url.password] : keys;
}

/**
 * An error can quote a key as it is, from a URL, or from JSON.
 * @param {string} key
 */
const quotedFormsOf = (key) => [
  key,
  encodeURIComponent(key),
  JSON.stringify(key).slice(1, -1),
  key.replaceAll("/", "\\/"),
];
