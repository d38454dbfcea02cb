// Puts together the headers of a request to a node: the credential, the trace context, the client's clock, the
// package's level, and what proxies need.
import { traceHeader } from "../platform/tracing.js";
import { warnOfKeyInFrontend } from "./credential-checks.js";
import { packageLevel } from "./level-check.js";
/** @import { Init } from "./nodes.js" */

/**
 * Returns what one attempt sends. A later source of headers overrides an earlier one.
 * @param {string} path
 * @param {Init} init
 * @param {Record<string, string> | undefined} clientHeaders from the client's option `headers`
 * @param {string | undefined} credential
 */
export function buildRequest(path, { method, body, upload, headers, sendsClock }, clientHeaders, credential) {
  warnOfKeyInFrontend(credential);
  const createsRun = method === "POST" && path === "/v1/runs";
  return {
    method,
    body,
    upload,
    headers: {
      ...(createsRun && traceHeader(clientHeaders)),
      ...(sendsClock && { "Runlog-Now": String(Date.now()) }),
      ...clientHeaders,
      ...(credential && { Authorization: `Bearer ${credential}` }),
      ...headers,
    },
  };
}

/**
 * Repeats the path in a header, because some proxies decode the "/" inside an id. The header costs a browser a CORS
 * preflight. So a browser sends it only if `base`, the address of the node, has a path, as in
 * https://example.com/runlog. That shows that a proxy is in between.
 * @param {Record<string, string>} headers
 * @param {string} base
 * @param {string} path
 */
export function addPathHeader(headers, base, path) {
  const [route] = path.split("?", 1);
  if (route.includes("%2F") && (!globalThis.location || new URL(base).pathname !== "/")) headers["Runlog-Path"] = route;
}

/**
 * Adds the package's level to a request, and returns the request's path. A level is a version of the cluster's rules.
 * A web page on another origin uses a query parameter, because a header costs it a CORS preflight, and a proxy may
 * not allow it.
 * @param {Record<string, string>} headers
 * @param {string} base
 * @param {string} path
 */
export function addClientLevel(headers, base, path) {
  if (globalThis.location && new URL(base).origin !== globalThis.location.origin) {
    return `${path}${path.includes("?") ? "&" : "?"}clientLevel=${packageLevel}`;
  }
  headers["Runlog-Client-Level"] = String(packageLevel);
  return path;
}
