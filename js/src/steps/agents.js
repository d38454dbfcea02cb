/**
 * The contexts of the agents that this process has called and that have not ended, by their steps.
 * @type {Map<object, { runId: string, callerRunId?: string, messages?: unknown }>}
 */
export const workingAgents = new Map();

/** What other modules do before each agent begins. @type {Set<() => void>} */
export const beforeAgents = new Set();
