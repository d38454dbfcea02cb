// Tells the responses of runlog from proxy responses, which come from a proxy, a gateway or a login form. A proxy
// response never says what has happened to the request.
import { RunlogError } from "../errors.js";
import { isObject, tryParseJson } from "../json.js";
/** @import { HttpResponse } from "./nodejs-http.js" */

/**
 * For each route, the fields of which a successful response has at least one. `*` stands for an id. An empty list
 * accepts no JSON, because that route responds only with 204. Other routes may return any object.
 * @type {Record<string, string[] | undefined>}
 */
const expectedFields = {
  access: ["open"],
  agents: ["paused"],
  "agents/*": ["agent"],
  cancels: ["runs"],
  changes: ["tail"],
  claims: ["runs"],
  interrupts: ["interrupts"],
  leases: ["runs"],
  "locks/*": ["epoch"],
  runs: ["runId", "runs"],
  "runs/*": ["runId"],
  "runs/*/calls": ["calls"],
  "runs/*/cancel": ["runId"],
  "runs/*/events": ["tail"],
  "runs/*/give-back": [],
  "runs/*/inbox": ["inputs"],
  "runs/*/lease": ["epoch"],
  "runs/*/place": [],
  "runs/*/records": ["records"],
  "runs/*/retry": ["runId"],
  "runs/*/wait": ["calls"],
  "runs/*/transcript": ["messages"],
  schedules: ["schedules"],
  "schedules/*": ["scheduleId"],
  search: ["hits"],
  stats: ["runs"],
  "stream/*/jwks.json": ["keys"],
  threads: ["threads"],
  "threads/*": ["threadId"],
  "threads/*/attachments": ["attachments"],
  "threads/*/envelope": ["threadId"],
  "threads/*/prompt": ["threadId"],
  tickets: ["ticket"],
};

/** The routes that can respond to a POST with 204. */
const withoutContent = new Set(["runs/*/give-back", "runs/*/place", "runs/*/wait"]);

/** The error for a proxy response. `Nodes` treats it like a missing response. */
export class ProxyResponseError extends Error {
  /**
   * @param {{ status: number, headers: { get(name: string): string | null } }} response
   * @param {string} [text] its body
   */
  constructor({ status, headers }, text = "") {
    const isRedirect = status >= 300 && status < 400;
    const location = isRedirect && headers.get("Location")?.split("?")[0];
    const excerpt = text.slice(0, 2000).replace(/\s+/g, " ").trim().slice(0, 200);
    const detail = location ? `redirect to ${location}` : excerpt;
    // A browser gives the status 0 to a redirect that it has not followed.
    super(status === 0 ? "a redirect" : `${status} ${detail}`.trim());
    this.status = status;
  }
}

/**
 * Returns the error of a rejected request. It throws a ProxyResponseError if the rejection is not from runlog.
 * @param {HttpResponse} response
 */
export async function problemOf(response) {
  const text = await response.text();
  const problem = tryParseJson(text);
  if (!String(problem?.type).startsWith("urn:runlog:problem:") || typeof problem?.code !== "string")
    throw new ProxyResponseError(response, text);
  return new RunlogError(problem.code, problem.detail ?? problem.title, {
    problem: { ...problem, status: response.status },
  });
}

/**
 * Returns the JSON of a successful response, or "" for 204. It throws a ProxyResponseError if runlog would not send
 * such a response.
 * @param {HttpResponse} response
 * @param {string} text its body
 * @param {string} path
 * @param {string} [method]
 */
export function jsonOf(response, text, path, method) {
  // For example, "/v1/runs/r1/events?from=0" becomes "runs/*/events".
  const route = path
    .split("?", 1)[0]
    .slice("/v1/".length)
    .replace(/\/[^/]*/, "/*");
  const expected = expectedFields[route];
  if (response.status === 204 && (!expected || method === "DELETE" || withoutContent.has(route))) return "";
  const value = tryParseJson(text);
  if (!isObject(value) || (expected && !expected.some((name) => name in value)))
    throw new ProxyResponseError(response, text);
  return value;
}

/**
 * Throws a ProxyResponseError unless a successful response has server-sent events, or says that there are no more.
 * @param {HttpResponse} response
 */
export async function checkEventStream(response) {
  if (response.status !== 204 && !response.headers.get("Content-Type")?.startsWith("text/event-stream"))
    throw new ProxyResponseError(response, await response.text());
}
