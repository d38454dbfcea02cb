// Process-wide state about agents, for code that is not given a run, such as global hooks.
import { sharedByCopies } from "../platform/process-state.js";

/**
 * The agents that are running in this process, each by the `Execution` of its run. The value is a copy of the agent's
 * `run.messages`, if it has any. It is a copy because the agent may trim its own list.
 * @type {Map<import("../steps/execution.js").Execution, unknown[] | undefined>}
 */
export const workingAgents = sharedByCopies("workingAgents", new Map());

/**
 * Functions that install global hooks. Other modules add them, and a host calls them before each agent begins.
 * @type {Set<() => void>}
 */
export const beforeAgents = sharedByCopies("beforeAgents", new Set());
