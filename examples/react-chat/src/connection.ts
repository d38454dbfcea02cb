import { type StreamChunk, convertMessagesToModelMessages, modelMessagesToUIMessages, uiMessagesToWire } from "@tanstack/ai/client";
import type { ConnectConnectionAdapter } from "@tanstack/ai-react";
import type { PageClient } from "@runlog/client/page";
import { tailChunks, toChatMessages } from "@runlog/client/tanstack";

/** renamed gives a run another id in an event, also in the questions that the run asks. */
function renamed(event: StreamChunk, from: string, to: string): StreamChunk {
  return JSON.parse(JSON.stringify(event, (_name, value) => (value === from ? to : value)));
}

/** Conversations in runlog, as a connection of TanStack AI. */
export function runlogConnection(log: PageClient): ConnectConnectionAdapter {
  /** TanStack AI gives a run an id of its own. The cluster gives it another one, because a ticket may not choose ids. */
  const asked = new Map<string, Promise<{ runId: string }>>();
  const idOf = async (runId: string) => (await asked.get(runId))?.runId ?? runId;
  /** The page keeps a message that the cluster has refused as too large. It would fail each later request. */
  const refused = new Set<string>();

  const follow = (runId: string, signal?: AbortSignal) => tailChunks<StreamChunk>(log, runId, { signal });

  return {
    /** Creates a run with what the user has said or approved, and follows the answer. */
    async *connect(messages, _data, signal, { threadId, runId, resume, ...run }) {
      const all = uiMessagesToWire(messages);
      const said = all.slice(all.findLastIndex(({ role }) => role !== "user") + 1).filter((message) => message === all.at(-1) || !refused.has(message.id));
      const parentRunId = run.parentRunId && (await idOf(run.parentRunId));
      const onBusy = parentRunId || resume?.length ? "reject" : "enqueue"; // a new message follows the run before it
      const answers = resume?.map((answer) => ({ ...answer, metadata: { ...answer.metadata, "runlog.askedBy": parentRunId } }));
      asked.set(runId, log.ask({ threadId, runId, parentRunId, messages: said, resume: answers }, { key: runId, threadId, parentRunId, onBusy }));
      const given = await idOf(runId).catch((error) => {
        if (error.code === "too_large" && said.length > 0) refused.add(said[said.length - 1].id);
        throw error;
      });
      for await (const event of follow(given, signal)) yield event.type.startsWith("RUN_") ? renamed(event, given, runId) : event;
    },

    /** Follows an answer in progress from its beginning. */
    async *joinRun(runId, signal) {
      yield { type: "CUSTOM", name: "joining", value: runId } as StreamChunk; // TanStack AI gives up if the first event is slow
      yield* follow(runId, signal);
    },

    /** Loads the conversation, the answer in progress, and the questions that wait for the user. */
    async hydrate(threadId) {
      const { messages, activeRun, interrupts } = await log.thread(threadId);
      const open = interrupts.filter(({ status }) => status === "pending");
      const pending = open.filter(({ runId }) => runId === open.at(-1)?.runId); // TanStack AI answers the interrupts of one run
      return {
        messages: modelMessagesToUIMessages(convertMessagesToModelMessages(toChatMessages(messages))),
        activeRun,
        interrupts: pending.length > 0 ? { runId: pending[0].runId, pending: pending.map(({ interrupt }) => interrupt as any) } : null,
      };
    },

    cancelRun: async ({ runId }) => log.cancel(await idOf(runId)),
  };
}
