// Reads and checks the client's credential and grants, so that mistakes with access control get clear errors.
import { RunlogError, hasCode } from "../errors.js";
import { warnOnce } from "../warnings.js";
/** @import { Grant, Init, Nodes } from "../types.js" */

/**
 * Returns what the client's credential allows. It returns nothing if the cluster serves everybody.
 * @param {Nodes} nodes
 * @param {Init} init
 * @returns {Promise<Grant[] | undefined>}
 */
export async function grantsOf(nodes, init) {
  const { open, grants = [] } = await nodes.json("/v1/access", init);
  return open ? undefined : grants;
}

/**
 * Returns the error to throw for a failed claim. If the credential is the cause, the error also says what it allows.
 * @param {Nodes} nodes
 * @param {unknown} error
 * @param {string} prefix the host has tried to claim the runs whose ids begin with it
 */
export async function explainClaimError(nodes, error, prefix) {
  if (!hasCode(error, "forbidden")) return error;
  const grants = await grantsOf(nodes, { patienceMs: 0 }).catch(() => undefined);
  if (!grants) return error;
  const where = prefix ? `ids that begin with ${prefix}` : "any prefix";
  return new RunlogError(
    "forbidden",
    `the credential does not allow write for ${where}. It allows: ${grants.map(describeGrant).join("; ")}`,
    { problem: error.problem, cause: error },
  );
}

/**
 * Checks the values that a ticket fixes for the runs that a frontend creates with it (the `runs` of its grant). It
 * throws if one is `undefined`. JSON would leave that field out, and the frontend could then choose the value.
 * @param {string} name
 * @param {unknown} value
 */
export function checkFixed(name, value) {
  if (value === undefined) throw new TypeError(`ticket: ${name} is undefined, so the ticket would not fix it`);
  if (typeof value === "object" && value !== null)
    for (const [field, inner] of Object.entries(value)) checkFixed(`${name}.${field}`, inner);
}

/**
 * Warns if a frontend uses an access key, because each of its users can read it.
 * @param {unknown} credential
 */
export function warnOfKeyInFrontend(credential) {
  if (typeof credential !== "string" || !credential.startsWith("rlk_") || !("document" in globalThis)) return;
  warnOnce(
    "this frontend has a key, which each of its users can read. Keep the key on your server, and give the frontend a ticket.",
  );
}

/**
 * Returns a text such as "read, write for acme:".
 * @param {Grant} grant
 */
function describeGrant({ may, prefix, thread, run, stream }) {
  const target = thread ?? run ?? stream ?? (prefix === "" ? "everything" : prefix);
  return `${may.join(", ")}${target ? ` for ${target}` : ""}`;
}
