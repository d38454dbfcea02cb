// The agent. Each call of the model and of a tool is a step, so the next host repeats no finished one.
import { invoke } from "@runlog/client/ai-sdk";
import { isStepCount, streamText } from "ai";

/**
 * @param {import("ai").LanguageModel} model
 * @param {typeof import("./tools.js").tools} tools
 * @returns {(run: import("@runlog/client").ServeContext) => unknown}
 */
export const agentOf = (model, tools) => (run) =>
  invoke(run, streamText, {
    model,
    tools,
    instructions: "You help to plan trips. Answer briefly and in plain text.",
    toolApproval: { book: "user-approval" },
    stopWhen: isStepCount(10),
    steer: run.input.forwardedProps?.steer === true,
  });
