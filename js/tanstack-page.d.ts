import type { PageClient } from "./page.js";

// This package uses no types of TanStack's packages, so that it fits several versions of them.
type Any = any;

/** The `connection` of `useChat` and `ChatClient`, which call its methods. */
export interface RunlogConnection {
  /** Creates a run with what the user has said, edited or approved, and follows the reply. */
  connect(messages: Any[], data: object | undefined, signal: AbortSignal | undefined, context: Any): AsyncIterable<Any>;
  /** Follows a reply in progress from its beginning. */
  joinRun(runId: string, signal?: AbortSignal): AsyncIterable<Any>;
  /** Loads the conversation, the reply in progress, and the open interrupts. */
  hydrate(threadId: string): Promise<{
    messages: Any[];
    activeRun: { runId: string } | null;
    interrupts: { runId: string; pending: Any[] } | null;
  }>;
  cancelRun(run: { runId: string }): Promise<void>;
}

/**
 * Returns a connection to the threads of a cluster. The host finds the `forwardedProps` and `tools` of the frontend in
 * `run.input`. A connection remembers what it has shown, so two views of one thread each need their own.
 *
 * `stop()` cancels the run. `reload()` and an edit begin a new branch. If a user message is rejected with `too_large`,
 * later requests leave it out. TanStack AI chooses run ids itself, so on a secure cluster give all clients the option
 * `tenant`.
 */
export declare function runlogConnection(log: PageClient): RunlogConnection;
