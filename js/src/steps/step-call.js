// The type of one call of a step, such as `run.step("charge", work, { repeat: false })`.
/** @import { Attempt, Scope, Usage } from "../types.js" */
/** @import { Awaited } from "./wait-steps.js" */

/**
 * @typedef {Object} Fields what a `StepCall` adds to `Subject`
 * @property {Scope} scope the code that has called it: the agent, or the function of another step
 * @property {(attempt: Attempt) => unknown} [work] its function
 * @property {Awaited} [awaited] instead of `work`: the time, message or child that it waits for
 * @property {boolean} repeat whether it runs again after a crash has cut it off
 * @property {import("./retry.js").Retry} [retry]
 * @property {number} [timeoutMs] of each attempt
 * @property {AbortSignal} [endsWith] the attempt times out when this aborts
 * @property {AbortSignal} [hurriesWith] the delay before the next attempt ends when it aborts
 * @property {boolean} [streams] code outside the step sees its progress, as the callbacks of a model call do
 * @property {() => void} [onAbandoned] says that the step will never return
 * @property {boolean} [pulled] it only advances while code outside it reads its stream, and that code can call steps
 * @property {boolean} [doubtful] it may have been called inside another step. A runtime without AsyncLocalStorage
 *   cannot tell that after an `await`
 * @property {string} [callId] for the step of a tool, the id of its tool call
 * @property {(value: any) => Usage[]} [usageOf] finds the tokens in the result of an old record, which has no `usage`
 * @property {import("../context/change-tracker.js").Watch} [watch] tracks the changes of a framework's context object
 * @property {import("../runtime/call-chains.js").Link} [link] its place among the calls of its branch
 * @property {string} [racesWith] an open step with the same name, which another host could call after this one
 * @property {boolean} [mayHaveLost] a child has ended beside this inbox, which has no signal. So it takes no message
 * @property {boolean} [isDecided] the result of an inbox is on its way to the log, so an abort comes too late
 * @typedef {import("../records/step-outcome.js").Subject & Fields} StepCall
 */

export {};
