import { currentRun } from "@runlog/client";
import { bindToRun, durableTool } from "@runlog/client/models";

/**
 * Returns a durable tool that binds itself to the calling agent. That is right only in tests whose runs share no queue.
 * Inside a step, call its `in(step)`.
 */
export function boundTool(...definition) {
  const tool = durableTool(...definition);
  const boundTo = (owner) => bindToRun(tool, owner);
  return Object.assign((...call) => (currentRun() ? boundTo(currentRun()) : tool)(...call), { in: boundTo });
}
