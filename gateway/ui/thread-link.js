// The address of a thread, as a run or a hit links to it.

/**
 * The address of the thread's branch that contains a run. That need not be the newest branch.
 * @param {{runId: string, threadId: string}} run
 */
export const threadAtRun = ({ runId, threadId }) =>
  `/ui/threads/${encodeURIComponent(threadId)}?${new URLSearchParams({ run: runId })}`;
