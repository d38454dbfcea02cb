// A run must not end as if an approved tool call had run, when TanStack's `chat` has silently skipped it. So the run
// *expects* such calls, and fails at its end if one was neither executed nor *settled*. This file tells the run which
// calls to expect, and settles those that `chat` has dealt with in any way, such as by leaving them to the browser.
import { idInChatOf } from "./approved-call-enforcement.js";
/** @import { ApprovedCall, ApprovedCalls } from "../steps/approved-call-checks.js" */
/** @import { Json } from "../types.js" */

/**
 * Returns the middleware that watches one call of `chat`, and a function to call if `chat` ends without an error.
 * @param {ApprovedCalls} checks the run's checker of approved calls
 * @param {ApprovedCall[]} approved all calls that the run has approved
 * @param {ApprovedCall[]} resumed the part of `approved` whose decisions this call of `chat` gets
 * @param {Json[]} [givenTools] the option `tools`. Middleware and MCP servers can add others
 */
export function trackApprovedCalls(checks, approved, resumed, givenTools = []) {
  // `chat` deals with the resumed calls before its first model call. After that, the same id means a new tool call.
  let awaitedCalls = resumed;

  /** @param {Json[]} tools those that `chat` has */
  function expectCalls(tools) {
    for (const call of approved)
      if (resumed.includes(call) || tools.some(({ name }) => name === call.name)) checks.expect(call);
  }

  /** @param {ApprovedCall[]} calls */
  function settle(calls) {
    for (const { id } of calls) checks.settled.add(id);
  }

  expectCalls(givenTools);
  const middleware = {
    name: "runlog-approvals",
    /**
     * @param {Json} context
     * @param {Json} config
     */
    onConfig({ phase }, { tools }) {
      expectCalls(tools);
      if (phase === "beforeModel") awaitedCalls = [];
    },
    /**
     * @param {unknown} _
     * @param {{ results: Json[] }} phase
     */
    onToolPhaseComplete(_, { results }) {
      const resultIds = results.map(({ toolCallId }) => toolCallId);
      settle(awaitedCalls.filter(({ interrupt }) => resultIds.includes(idInChatOf(interrupt))));
    },
  };
  // If `chat` ends before its first model call, middleware or an interrupt has ended it on purpose.
  return { middleware, onChatEnd: () => settle(awaitedCalls) };
}
