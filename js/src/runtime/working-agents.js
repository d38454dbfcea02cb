/**
 * The contexts of the agents that this process has called and that have not ended, by their steps.
 * @type {Map<import("../steps/steps.js").Steps, { messages?: unknown }>}
 */
export const workingAgents = new Map();

/** The global hooks that other modules install before each agent begins. @type {Set<() => void>} */
export const beforeAgents = new Set();
