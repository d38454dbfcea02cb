import { readBranch, readThread } from "../history.js";
import { follow } from "../tail.js";
import { replyOf } from "./request.js";
import { sameCall, toUIMessages } from "./ui-messages.js";

/** Watcher keeps a chat equal to its thread: it loads the history, and joins the answers that other tabs have begun. */
export class Watcher {
  #nodes;
  #conversation;
  #chat;
  #stop = new AbortController();
  /** @type {Promise<unknown>} */
  #loading;
  #loadWaits = false;
  /** The runs that the chat has streamed, or that had ended before it was watched. @type {Set<string>} */
  streamed = new Set();

  /**
   * @param {import("../client.js").Client} log
   * @param {import("./transport.js").Conversation} conversation
   * @param {any} chat a Chat, or what `useChat` returns. Only its functions are up to date
   * @param {(error: unknown) => void} onError
   */
  constructor(log, conversation, chat, onError) {
    this.#nodes = log._nodes;
    this.#conversation = conversation;
    this.#chat = chat;
    this.onError = (/** @type {unknown} */ error) => void (this.#stop.signal.aborted || onError(error));
    conversation.watchers.add(this);
    const first = this.#load(true);
    this.#loading = first.catch(() => {});
    first.then((cursor) => this.#follow(cursor)).catch(this.onError);
  }

  stop() {
    this.#conversation.watchers.delete(this);
    this.#stop.abort();
  }

  /** refresh loads the thread again, after the load in progress. */
  refresh() {
    if (this.#loadWaits) return;
    this.#loadWaits = true;
    this.#loading = this.#loading.then(() => {
      this.#loadWaits = false;
      return this.#conversation.busy ? undefined : this.#load(false); // the end of the request refreshes again
    }).catch(this.onError);
  }

  /** @param {string} after */
  async #follow(after) {
    for await (const { event } of follow(this.#nodes, this.#conversation.threadId, { after, signal: this.#stop.signal })) {
      if (event.type.startsWith("RUN_")) this.refresh();
    }
  }

  /**
   * load shows the thread, and returns the cursor of the events after that.
   * @param {boolean} isFirst
   */
  async #load(isFirst) {
    const conversation = this.#conversation;
    const init = { signal: this.#stop.signal, patienceMs: Infinity };
    const { version } = conversation;
    await conversation.stopped;
    const thread = await readThread(this.#nodes, conversation.threadId, init);
    const [run] = thread.runs;
    if (isFirst && run?.ended) this.streamed.add(run.runId);
    const joins = run?.tail > 0 && !this.streamed.has(run.runId);
    if (run && !run.ended && !joins) return thread.cursor; // the end of the run refreshes again
    const messages = toUIMessages(await readBranch(this.#nodes, thread, { ...init, at: joins ? 1 : undefined }));
    if (init.signal.aborted || conversation.busy || conversation.version !== version) return thread.cursor;
    if (joins) {
      this.#show(() => messages);
      this.#join(replyOf(run.runId, messages));
    } else {
      const waits = run?.status === "waiting" || run?.status === "completed";
      const unsent = conversation.unsent.filter(({ id }) => !messages.some((message) => message.id === id));
      this.#show((shown) => [...(waits ? withDecisions(messages, shown) : messages), ...unsent]);
    }
    return thread.cursor;
  }

  /** @param {(shown: any[]) => any[]} change */
  #show(change) {
    if (this.#chat.setMessages) this.#chat.setMessages(change);
    else this.#chat.messages = change(this.#chat.messages);
  }

  /** @param {import("./request.js").Reply} reply */
  #join(reply) {
    this.#conversation.joining = reply;
    Promise.resolve(this.#chat.resumeStream()).catch(this.onError);
    this.#conversation.joining = undefined;
  }
}

/**
 * withDecisions returns the messages of the log, with the approvals and tool outputs that the page has not sent yet.
 * @param {any[]} messages
 * @param {any[]} shown
 */
function withDecisions(messages, shown) {
  const last = messages.at(-1);
  const mine = shown.find(({ id }) => id === last?.id)?.parts;
  if (!mine) return messages;
  const parts = last.parts.map((/** @type {any} */ part) => {
    const own = part.toolCallId && sameCall(mine, part);
    const isAhead = part.state === "approval-requested" ? own?.state === "approval-responded" : part.state === "input-available" && own?.state?.startsWith("output");
    return isAhead ? own : part;
  });
  return [...messages.slice(0, -1), { ...last, parts }];
}
