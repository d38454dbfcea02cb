// A server that runs the chat itself and saves it in the stores.
import {
  chat,
  chatParamsFromRequest,
  modelMessagesToUIMessages,
  resumeServerSentEventsResponse,
  toServerSentEventsResponse,
} from "@tanstack/ai";

/**
 * @param {import("@runlog/client/tanstack").RunlogPersistence} store
 * @param {any} adapter
 */
export function routes(store, adapter) {
  const { messages: threads, runs } = store.stores;

  /** @returns {any} */
  const saving = (/** @type {string} */ threadId, /** @type {string} */ runId) => ({
    async onStart(/** @type {any} */ { messages }) {
      await runs.createOrResume({ runId, threadId, startedAt: Date.now() });
      await threads.saveThread(threadId, [...messages]);
    },
    async onFinish(/** @type {any} */ { messages }) {
      await threads.saveThread(threadId, [...messages]);
      await runs.update(runId, { status: "completed", finishedAt: Date.now() });
    },
  });

  return {
    async POST(/** @type {Request} */ request) {
      const { messages, threadId, runId } = await chatParamsFromRequest(request);
      const answer = chat({
        adapter,
        messages: /** @type {any} */ (messages),
        threadId,
        runId,
        middleware: [saving(threadId, runId)],
      });
      return toServerSentEventsResponse(answer, { durability: { adapter: store.durability(request) } });
    },
    async GET(/** @type {Request} */ request) {
      const threadId = new URL(request.url).searchParams.get("threadId");
      if (!threadId) return resumeServerSentEventsResponse({ adapter: store.durability(request) });
      const activeRun = await runs.findActiveRun(threadId); // first, because a run saves its messages before it ends
      const messages = await threads.loadThread(threadId);
      return Response.json({ messages: modelMessagesToUIMessages(messages), activeRun });
    },
    async cancel(/** @type {Request} */ request) {
      await store.log.cancel((await request.json()).runId);
      return new Response(null, { status: 204 });
    },
  };
}
