import { type AgentConfig, HttpAgent, type Message, type RunAgentInput } from "@ag-ui/client";
import type { PageClient } from "./page.js";

/**
 * A thread as an agent of AG-UI's client. `connectAgent()` loads the conversation, and follows the reply in progress.
 * `runAgent()` creates a run with what is new in `messages`, waits for its turn, and follows the reply.
 */
export declare class ThreadAgent extends HttpAgent {
  /**
   * Without a `threadId`, AG-UI draws one. `config` has its other options, such as `initialMessages` and
   * `initialState`.
   */
  constructor(log: PageClient, threadId?: string, config?: Omit<AgentConfig, "threadId">);
  /** A server can give each clone a client with the ticket of its user. */
  log: PageClient;
  /**
   * The last run that the agent has loaded or followed. If `messages` lacks a turn up to that run, the user has removed
   * it.
   */
  shownRunId: string | undefined;
  /**
   * Sends a message without following its reply, also while the agent runs. The same message id never makes two runs.
   */
  enqueue(
    message: Message,
    input?: Partial<Pick<RunAgentInput, "tools" | "context" | "state" | "forwardedProps">>,
  ): Promise<{ runId: string; threadId: string }>;
  /** Also cancels the run of `runAgent()`. To leave it running, call `detachActiveRun()`. */
  abortRun(): void;
  /** The clone has the same client, and its own messages and state. It cannot cancel the run of this agent. */
  clone(): this;
}
