// What all agents of this process share.

/**
 * The steps of the agents that this process has called and that have not ended. An agent of `serve` can trim its list
 * of messages, so the value is a copy of that list.
 * @type {Map<import("../steps/execution.js").Steps, unknown[] | undefined>}
 */
export const workingAgents = new Map();

/**
 * The global hooks that other modules install before each agent begins.
 * @type {Set<() => void>}
 */
export const beforeAgents = new Set();
