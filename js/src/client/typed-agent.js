// Implements `defineAgent`. At run time, a declared agent is only a name. The types of its input and result exist only
// for the compiler, in index.d.ts.
import { checkName } from "../options/value-checks.js";
import { rejectOptions } from "../options/option-checks.js";
/** @import { Agent, AgentOrName } from "../types.js" */

/** Marks a declared agent. A process can have several copies of this package, so `instanceof` would not work. */
const mark = Symbol.for("@runlog/client/1/agent");

/**
 * Returns an object that stands for the name of an agent, also in JSON and in a query.
 * @param {string} name
 * @param {unknown[]} extra only to warn a caller who passes options
 */
export function defineAgent(name, ...extra) {
  rejectOptions("defineAgent", extra, "Give them to ask or serve");
  checkName("the name of an agent", name ?? null); // `checkName` would accept undefined, but it rejects null
  return Object.freeze({ name, [mark]: true, toJSON: () => name, toString: () => name });
}

/**
 * @param {any} value
 * @returns {value is Agent}
 */
export const isDeclared = (value) => value?.[mark] === true;

/**
 * Returns the name that the option `agent` gives. `null` means absent.
 * @param {AgentOrName | null | undefined} agent
 */
export function agentOf(agent) {
  if (isDeclared(agent)) return agent.name;
  checkName("agent", agent ?? undefined);
  return agent ?? undefined;
}
