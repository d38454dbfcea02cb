import {
  type StreamChunk,
  convertMessagesToModelMessages,
  modelMessagesToUIMessages,
  uiMessagesToWire,
} from "@tanstack/ai/client";
import type { ConnectConnectionAdapter } from "@tanstack/ai-react";
import type { PageClient } from "@runlog/client/page";
import { tailChunks, toChatMessages } from "@runlog/client/tanstack";

/** Gives a run another id in an event, also in the interrupts that the run raises. */
function renamed(event: StreamChunk, from: string, to: string): StreamChunk {
  return JSON.parse(JSON.stringify(event, (_name, value) => (value === from ? to : value)));
}

/** Conversations in runlog, as a connection of TanStack AI. */
export function runlogConnection(log: PageClient): ConnectConnectionAdapter {
  /**
   * TanStack AI gives a run an id of its own. The cluster gives it another one, because a ticket may not choose ids.
   */
  const asked = new Map<string, Promise<{ runId: string }>>();
  const idOf = async (runId: string) => (await asked.get(runId))?.runId ?? runId;
  /** The frontend keeps a message that the cluster has refused as too large. It would fail each later request. */
  const refused = new Set<string>();
  /**
   * The last run that the frontend has got of each thread. A turn that the frontend lacks after that was removed by the
   * user.
   */
  const shown = new Map<string, { runId?: string; stream?: AbortSignal }>();

  const follow = (runId: string, signal?: AbortSignal) => tailChunks<StreamChunk>(log, runId, { signal });

  return {
    /** Creates a run with what the user has said, edited or approved, and follows the reply. */
    async *connect(messages, _data, signal, { threadId, runId, resume, ...run }) {
      const all = uiMessagesToWire(messages).filter(({ id }, i, { length }) => i === length - 1 || !refused.has(id));
      const parentRunId = run.parentRunId && (await idOf(run.parentRunId));
      const answers = resume?.map((answer) => ({
        ...answer,
        metadata: { ...answer.metadata, "runlog.askedBy": parentRunId },
      }));
      const before = shown.get(threadId);
      // Only another view sends during a stream.
      const shownRunId = before?.stream?.aborted === false ? undefined : before?.runId;
      asked.set(
        runId,
        log.submit(
          { threadId, runId, parentRunId, messages: all, resume: answers },
          { key: runId, threadId, parentRunId, shownRunId },
        ),
      );
      const given = await idOf(runId).catch((error) => {
        if (error.code === "too_large" && all.at(-1)?.role === "user") refused.add(all[all.length - 1].id);
        throw error;
      });
      const current = { runId: given, stream: signal };
      shown.set(threadId, current);
      try {
        for await (const event of follow(given, signal))
          yield event.type.startsWith("RUN_") ? renamed(event, given, runId) : event;
      } finally {
        current.stream = undefined;
      }
    },

    /** Follows a reply in progress from its beginning. */
    async *joinRun(runId, signal) {
      // TanStack AI gives up if the first event is slow
      yield { type: "CUSTOM", name: "joining", value: runId } as StreamChunk;
      yield* follow(runId, signal);
    },

    /** Loads the conversation, the reply in progress, and the interrupts that wait for the user. */
    async hydrate(threadId) {
      shown.delete(threadId);
      const { activeRun, runs } = await log.thread(threadId);
      const { messages, interrupts } = await log.history(threadId); // without replaced turns
      shown.set(threadId, { runId: (activeRun ?? runs.find(({ skipped }) => !skipped))?.runId });
      const open = interrupts.filter(({ status }) => status === "pending");
      // TanStack AI decides on the interrupts of one run
      const pending = open.filter(({ runId }) => runId === open.at(-1)?.runId);
      return {
        messages: modelMessagesToUIMessages(convertMessagesToModelMessages(toChatMessages(messages))),
        activeRun,
        interrupts:
          pending.length > 0
            ? { runId: pending[0].runId, pending: pending.map(({ interrupt }) => interrupt as any) }
            : null,
      };
    },

    cancelRun: async ({ runId }) => log.cancel(await idOf(runId)),
  };
}
