import type { PageClient } from "@runlog/client/page";
import { useEffect, useState } from "react";

export type Said = { id: string; role: "user"; content: string };

/** `crypto.randomUUID` needs HTTPS. */
const newId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/** What waits in a thread. `turn` has the messages of the last run that has had its turn since the page was loaded. */
type Waiting = { queued: Said[]; turn: Said[] };

/**
 * Sends messages to the queue of a thread, and follows it. The queue of `sendMessage` is in the memory of one tab.
 * This one is in the cluster, so all tabs show it, and it gets a reply even if the user has left.
 */
export function useQueue(log: PageClient, threadId: string) {
  const [waiting, setWaiting] = useState<Waiting>();
  const [error, setError] = useState<Error>();
  useEffect(() => {
    const stop = new AbortController();
    follow(log, threadId, stop.signal, setWaiting).catch((error) => stop.signal.aborted || setError(error));
    return () => stop.abort();
  }, [log, threadId]);

  // Messages stay in the outbox until the cluster has them, so that a reload does not lose them.
  const key = `outbox ${threadId}`;
  const [outbox, setOutbox] = useState<Said[]>(() => JSON.parse(sessionStorage.getItem(key) ?? "[]"));
  useEffect(() => sessionStorage.setItem(key, JSON.stringify(outbox)), [key, outbox]);
  const next = waiting && outbox[0];
  useEffect(() => {
    if (!next) return;
    let retry: ReturnType<typeof setTimeout>;
    const send = () =>
      enqueue(log, threadId, next).then(
        () => {
          setError(undefined);
          setOutbox((before) => before.filter(({ id }) => id !== next.id));
        },
        (error) => {
          setError(error); // for example, the queue is full
          retry = setTimeout(send, 1000);
        },
      );
    void send();
    return () => clearTimeout(retry);
  }, [log, threadId, next]);

  function say(content: string) {
    const said: Said = { id: newId(), role: "user", content };
    setOutbox((before) => [...before, said]);
  }
  return { turn: waiting?.turn, queued: [...(waiting?.queued ?? []), ...outbox], say, error };
}

/** Creates the run of a message. It cancels the user's open requests, and leaves those that staff decide. */
async function enqueue(log: PageClient, threadId: string, said: Said): Promise<unknown> {
  const resume = (await log.thread(threadId)).interrupts
    .filter(({ status, interrupt }) => status === "pending" && !interrupt.metadata?.["runlog.needs"])
    .map(({ interruptId, runId }) => ({ interruptId, status: "cancelled", metadata: { "runlog.askedBy": runId } }));
  const input = { messages: [said], ...(resume.length > 0 && { resume }) };
  // The same key never makes two runs.
  return log.ask(input, { key: said.id, threadId, onBusy: "enqueue" }).catch((error) => {
    if (error.code !== "interrupt_not_pending") throw error;
    return enqueue(log, threadId, said); // another tab has closed one of the requests
  });
}

/** Reports what waits, at the start and after each change. */
async function follow(log: PageClient, threadId: string, signal: AbortSignal, report: (waiting: Waiting) => void) {
  let turn: Said[] = [];
  async function load() {
    const { queued = [], cursor } = await log.thread(threadId, { signal });
    report({ turn, queued: queued.flatMap(({ messages }) => messages as Said[]) });
    return cursor;
  }
  for await (const { event } of log.follow(threadId, { after: await load(), signal })) {
    const { messages } = (event.input ?? {}) as { messages?: Said[] };
    if (event.type === "RUN_STARTED" && messages?.length) turn = messages;
    if (event.type.startsWith("RUN_") || event.name === "runlog.queued") await load();
  }
}
