// What the user's credential allows. The web UI uses it only to leave out what cannot work. The node decides each
// request.
//
// A credential is an access key, or a short-lived ticket that a key has signed. Its "grants" say what it may do, and to
// which threads or runs.
import { get } from "./request.js";

/** @import { Caller, Creator, Grant } from "../types.d.ts" */

/** @type {Caller} the response of GET /v1/access. `open` means that the node has no access control */
let caller = { open: true };

/**
 * The names of the keys that the credential may know, by id.
 * @type {Map<string | undefined, string | undefined>}
 */
let keyNames = new Map();

/** Loads the user's permissions. Call it before the other functions. */
export async function loadPermissions() {
  caller = await get("/v1/access");
  if (caller.open) return;
  // If the keys cannot be listed, the web UI shows their ids instead of their names.
  // Only a ticket has a subject (`sub`), the name of its user. With such a ticket, the list is not requested.
  /** @type {{keys: {id: string, name?: string}[]}} */
  const { keys } = caller.sub ? { keys: [] } : await get("/v1/keys").catch(() => ({ keys: [] }));
  keyNames = new Map(keys.map(({ id, name }) => [id, name]));
  keyNames.set(caller.key, caller.name);
}

/**
 * Reports whether a grant of the credential covers a thread, or a run in it.
 * @param {"write" | "create"} verb
 * @param {{threadId: string, runId?: string}} object
 */
export function may(verb, { threadId, runId }) {
  if (caller.open) return true;
  return (caller.grants ?? []).some((grant) => {
    if (!grant.may.includes(verb)) return false;
    if (grant.prefix !== undefined) return threadId.startsWith(grant.prefix) || runId?.startsWith(grant.prefix);
    return grant.thread === threadId || (grant.run !== undefined && grant.run === runId);
  });
}

/**
 * Reports whether any grant of the credential has a verb.
 * @param {"create" | "operate"} verb
 */
export const mayAnywhere = (verb) => caller.open || (caller.grants ?? []).some(({ may }) => may.includes(verb));

/** Reports whether the credential may read runs whose steps and exceptions it may not see. */
export function readsWithoutWrite() {
  const grants = caller.grants ?? [];
  const writable = grants.filter(({ may }) => may.includes("write"));
  return grants.some((grant) => grant.may.includes("read") && !writable.some((outer) => includes(outer, grant)));
}

/**
 * Reports whether a grant covers all threads and runs of another one.
 * @param {Grant} outer
 * @param {Grant} inner
 */
function includes(outer, { prefix, thread, run }) {
  if (outer.prefix !== undefined) return (prefix ?? thread ?? run ?? "").startsWith(outer.prefix);
  return prefix === undefined && outer.thread === thread && outer.run === run;
}

/**
 * Names the credential that has created a run.
 * @param {Creator} creator
 */
export function whoIs({ key, sub }) {
  const name = keyNames.get(key);
  if (sub) return `${sub} (key ${name || key})`;
  return name ? `key ${name} (${key})` : `key ${key}`;
}
