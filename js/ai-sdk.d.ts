import type {
  ChatTransport,
  ModelMessage,
  OutputInterface,
  StreamTextResult,
  ToolLoopAgent,
  ToolSet,
  UIMessage,
  streamText,
} from "ai";
import type { AgentEvent, AskOptions, History, LoopOptions, RecordContext, Step } from "./index.js";
import type { PageClient } from "./page.js";

declare module "ai" {
  interface ToolExecutionOptions<CONTEXT> {
    /**
     * The step of this call, if `invoke` runs the tool. Its `key` is the same in each attempt. It can `sleep`, `call`,
     * `defer` and read the `inbox`.
     */
    step?: Step;
  }
}

type Context = Record<string, unknown>;
type Messages = Array<Record<string, any>>;
type Conversation = Messages | { messages: Messages; interrupts: History["interrupts"]; pendingToolCallIds?: string[] };

/** The options of the SDK without those that `invoke` rejects. `prompt` and `messages` are optional. */
export type InvokeOptions<Options, Tools extends ToolSet> = Omit<
  Options,
  "prompt" | "messages" | "experimental_transform" | "experimental_steering"
> &
  LoopOptions & {
    prompt?: string | ModelMessage[];
    /** The default is the history of the run. */
    messages?: ModelMessage[];
    /** The tools that must not run again if a host was lost while they ran. */
    noRepeat?: Array<NoInfer<keyof Tools & string>>;
    /**
     * Reads the inbox before each model call. So the model gets the messages that the user sends during the reply,
     * without their `body`. It interrupts no call. A message during the last model call becomes the next turn.
     */
    steer?: boolean;
  };

/**
 * Runs the loop of the AI SDK in the agent of `serve` or `record`. Each model call, tool call and `repairToolCall` is a
 * step. Resolves when the loop has ended, and rejects if it has failed. If a call needs an approval, the run ends as
 * `waiting`.
 *
 * The result of a tool is stored as JSON. Readers get bytes as base64, and a BigInt as a string. `toModelOutput` gets
 * both back, and also `Date`, `URL`, `Map` and `Set`. An instance of another class becomes a plain object.
 *
 * A callback can mask a tool's output. Readers and later turns get the output after `onToolExecutionEnd`, `onChunk` and
 * `onStepEnd`. With `onStepEnd`, that is after all tools of the reply. If one of them throws, its results are withheld.
 * The SDK ignores that exception, so in this turn the model gets the output as it is.
 *
 * Limits:
 * - Two calls at once in one run are a TypeError. Inside a tool, call the SDK directly. Its tokens count.
 * - The model does not get what `step.inbox` takes, so return it from the tool.
 * - `prepareStep` can return a model, but not the name of one. Middleware of the model also sees `raw` parts.
 * - The generated files of a reply, except the largest, must fit into 1 MiB as base64.
 * - An approver cannot edit the call of a tool without `execute`, or one that `experimental_toolApprovalSecret` has
 *   signed. `toolApproval` decides about an edited call.
 * - `toolApproval` is a TypeError with version 6 of `ai`, which ignores it.
 */
export declare function invoke<
  Tools extends ToolSet,
  Runtime extends Context = Context,
  Output extends OutputInterface = OutputInterface<string, string, never>,
>(
  run: RecordContext,
  agent: typeof streamText,
  options: InvokeOptions<Parameters<typeof streamText<Tools, Runtime, Output>>[0], Tools>,
): Promise<StreamTextResult<Tools, Runtime, Output>>;
export declare function invoke<
  CallOptions,
  Tools extends ToolSet,
  Runtime extends Context,
  Output extends OutputInterface,
>(
  run: RecordContext,
  agent: ToolLoopAgent<CallOptions, Tools, Runtime, Output>,
  options?: InvokeOptions<Parameters<ToolLoopAgent<CallOptions, Tools, Runtime, Output>["stream"]>[0], Tools>,
): Promise<StreamTextResult<Tools, Runtime, Output>>;

/**
 * Returns a conversation for `useChat`. A reply is one message. Its id is the id of its user message with `-answer`, or
 * the `answerId` of `chatResponse`. An earlier call without a result is shown as an error, unless it is one of the
 * history's `pendingToolCallIds`.
 */
export declare function toUIMessages<Message extends UIMessage = UIMessage>(history: Conversation): Message[];

/** Returns the AG-UI messages for a chat of `useChat`, so that you can import it. `toUIMessages` is the reverse. */
export declare function fromUIMessages(messages: readonly UIMessage[]): import("./index.js").Message[];

/**
 * Returns a conversation for a model. Each call has a result. `tools` are needed for their `toModelOutput`. The
 * `system` and `developer` messages that a ticket without `write` has sent are left out, unless you allow them. So is a
 * call of the provider that has no result before a later message. The result of a provider's own tool comes directly
 * after its call, although the provider may have used another order.
 */
export declare function toModelMessages(
  history: Conversation,
  options?: { tools?: ToolSet; allowUntrustedInstructions?: boolean },
): Promise<ModelMessage[]>;

/** A `Chat`, or what React's `useChat` returns. */
export interface WatchedChat {
  readonly id: string;
  readonly messages: readonly unknown[];
  resumeStream(): Promise<void>;
}

/** What Vue's `useChat` returns. Its fields are refs. */
export interface WatchedVueChat {
  readonly id: { readonly value: string };
  readonly messages: { value: readonly unknown[] };
  resumeStream(): Promise<void>;
}

/** A message of the chat that waits for its turn. `log.cancel(runId)` removes it. */
export interface QueuedMessage {
  messageId: string;
  runId: string;
}

export interface WatchOptions {
  /** Gets the errors that belong to no request of the chat. The default is `console.error`. */
  onError?: (error: unknown) => void;
  /** Gets the queue of the thread, oldest first, at the start and after each change. */
  onQueue?: (queued: QueuedMessage[]) => void;
  /**
   * The chat begins with so many of the newest user messages, and their replies. Default: all. `setMessages` changes
   * only loaded messages.
   */
  turns?: number;
  /** Learns whether `loadOlder` has something to load, at the start and after each change. */
  onOlder?: (hasOlder: boolean) => void;
  /**
   * If runlog does not respond for so long, the first load and a message give the chat the status `error`, and `stop()`
   * calls `onError`.
   */
  waitMs?: number;
}

export interface RunlogTransport {
  /**
   * Loads the history of a chat, joins the replies that other tabs have begun, and sets the messages of the log before
   * and after each run. Queued messages come last. While a chat is watched, `stop()` cancels the reply in progress.
   * Returns a function that ends this.
   *
   * When the agent takes a message from its inbox, the reply so far ends with the finish reason `interrupted`. The
   * rest of the run is the reply to that message. The text of `*_CHUNK` events appears only when the run has ended.
   */
  watch(chat: WatchedChat | WatchedVueChat, options?: WatchOptions): () => void;
  /** Puts the next `turns` older turns before the messages of a watched chat. Resolves to whether there are more. */
  loadOlder(chat: Pick<WatchedChat | WatchedVueChat, "id">): Promise<boolean>;
}

/**
 * Returns the transport for `useChat`. The id of a chat is the id of its thread. A host executes its runs with `serve`.
 * Without `watch`, the chat does not show the messages of other tabs, and the SDK puts each reply behind all messages
 * that were sent before it began.
 *
 * The frontend sends its initial messages, and the changes of `setMessages`, with the next message. A change of an
 * earlier message begins a new branch. Changes of only metadata or data parts are not sent. An edit during a reply
 * fails with `thread_busy`, and an edit together with an approval is a TypeError.
 *
 * A queued message cancels an interrupt of the reply in progress. An edit of a queued message removes the later ones.
 * `stop()` cancels only the reply in progress. If a request decides only some of the calls, the others are denied. An
 * approval runs a tool only if the log has its interrupt, because a browser could make one up. After
 * `interrupt_outdated`, reload the chat.
 *
 * A call of a frontend's tool stays `input-available` until its output, also after later turns. The next request
 * delivers such a *late output*. While a reply runs, that request must have a user message. `sendAutomaticallyWhen`
 * sends none with the SDK's conditions, so call `chat.sendMessage()` without arguments. If two tabs send an output, the
 * first stays. A late output is ignored if its call has an interrupt, if its run was stopped or has failed, or if the
 * call is a copy, as after an import or an edit.
 */
export declare function chatTransport<Message extends UIMessage = UIMessage>(
  log: PageClient,
): ChatTransport<Message> & RunlogTransport;

/**
 * What the frontend does not get, as in the SDK's `toUIMessageStream`. By default it gets everything. The log and the
 * model always do.
 */
export interface HidingOptions {
  sendReasoning?: boolean;
  sendSources?: boolean;
  /**
   * Returns the text for a failed tool or reply. It gets an `Error` with the stored text, also at each resume. Only a
   * failed run has a `code`, such as that of a `PublicError`.
   */
  onError?: (error: Error & { code?: string }) => string;
  /** Replaces the text of a failed tool. The default is `true` with `onError`. */
  redactToolErrors?: boolean;
}

/** Bounds the wait for runlog. A stream that has begun is not affected. */
export interface WaitOptions {
  /** If runlog does not respond for so long, a response has the status 503, and `stopChat` throws `unreachable`. */
  waitMs?: number;
  /** The function throws the reason of this signal when it aborts. */
  signal?: AbortSignal;
}

export interface ResumeResponseOptions extends HidingOptions, WaitOptions {
  /**
   * The id of the last message of a frontend whose stream has broken off. It gets that reply at any time, or 404 if the
   * conversation lacks it.
   */
  lacks?: string | null;
  endedWithinMs?: number;
}

/** A reply for the app's table. */
export interface SavedAnswer<Message extends UIMessage = UIMessage> {
  message: Message;
  /** The id of the user's last message before it, unless the thread has none. Store the reply behind that row. */
  questionId: string | undefined;
  /** Each run that continues the reply has a higher one. */
  version: number;
  /** In milliseconds, by the cluster's clock. Do not compare it with your own times. */
  startedAt: number;
}

export interface ChatResponseOptions
  extends HidingOptions, WaitOptions, Omit<AskOptions, "threadId" | "parentRunId" | "newBranch" | "independent"> {
  /**
   * The id of the reply to a user message. Resumes and approvals keep it. The default is a new UUID. If you repeat a
   * `key`, repeat this, too.
   */
  answerId?: string;
  /**
   * Becomes `run.input.forwardedProps`.
   *
   * An approval that bypasses the route has none. `run.firstInput` then has that of the turn's first run. If a user has
   * sent a new message instead of a decision, that is still the run of the interrupted turn.
   */
  body?: object;
  /** Cancels the run when it aborts. `request.signal` also aborts at a reload. */
  stopWith?: AbortSignal;
  /** Keeps system and developer messages, and allows decisions on interrupts that need `write`. */
  trusted?: boolean;
  /**
   * `messages` are the rows of your table. The conversation gains those that it lacks, and they start a new retention
   * time.
   *
   * Pass all rows, and load them before an edit deletes some. Only ids are compared, so a logged message stays even if
   * its row has changed or is gone. Above 16 MiB, only the newest turns are copied. System messages need `trusted`. If
   * an edit fails after your route has saved it, the model keeps the replaced messages until the user sends it again.
   */
  fromTable?: boolean;
  /**
   * `messages` are the whole list of the frontend. A user message follows the message before it in that list, on any
   * branch of the thread. So a stale tab begins a branch, too. An unknown id changes nothing. It cannot be used with
   * `message` or `fromTable`.
   *
   * A new or purged thread imports the earlier messages. Otherwise they keep their logged content, and an approval in
   * them runs no tool. Approvals and tool outputs continue only the newest branch.
   */
  fromPage?: boolean;
}

/**
 * Creates the run for a request of `useChat`, and streams its reply. Check the login and the owner of the chat first.
 * `messages` need the option `fromPage` or `fromTable`, or it throws. `message` follows `messages`. A user message
 * cancels the open reply. A mistake of the frontend gives the status 400, 403 or 413. If `messages` come from your
 * table, give those of the frontend as `posted`. Only the outputs of the frontend's tools are read from them.
 *
 * An outdated approval gives 409, and an invalid decision 422. If a tool of the cancelled reply ignores its signal, the
 * next reply can begin 10 s later. An edit replaces all later messages, including queued ones, so delete their rows
 * yourself. Progress does not stay in `message.parts`, and replies have no metadata.
 */
export declare function chatResponse(
  log: PageClient,
  request: { id: string; messages?: readonly UIMessage[]; message?: UIMessage; posted?: readonly UIMessage[] },
  options?: ChatResponseOptions,
): Promise<Response>;

/**
 * Streams a reply from its start. Without `lacks`, it is the newest one, until `endedWithinMs` after its end
 * (default: 60,000). Otherwise the status is 204.
 *
 * The frontend's `onData` is called again. So is `onToolCall`, except for a tool whose output runlog has.
 */
export declare function resumeResponse(log: PageClient, id: string, options?: ResumeResponseOptions): Promise<Response>;

/** Cancels the open replies of a chat, and resolves when they have ended. Their text stays. */
export declare function stopChat(log: PageClient, id: string, options?: WaitOptions): Promise<void>;

/**
 * Returns the reply as a run has left it, or `null` if it is empty, replaced or deleted. It takes `run.callerRunId`,
 * and throws if that is undefined. `earlier` has new versions of the earlier replies whose open calls have got an
 * output or a denial, oldest first. `previous` is the last of them.
 *
 * Store the reply behind the row `questionId`, unless that row is gone. Keep the highest `version`. It begins at 1
 * again in a forgotten thread. To save failed replies, too, add `"failed"` to `on` of `run.defer`. A retry then needs
 * `force`. With `steer`, this returns only the reply to the last message.
 */
export declare function answerOf<Message extends UIMessage = UIMessage>(
  log: PageClient,
  runId: string | undefined,
  options?: HidingOptions,
): Promise<
  | (SavedAnswer<Message> & {
      threadId: string;
      earlier?: Array<SavedAnswer<Message>>;
      previous?: SavedAnswer<Message>;
    })
  | null
>;

/**
 * Returns the UI message stream of the Vercel AI SDK as AG-UI events for `record`. The message ids begin with the id of
 * the run and are numbered, so that a second execution gives the same ids. With `onTakeover: "continue"`, `record` adds
 * the epoch to ids that an earlier host has used. The result of `streamText` instead of the stream also gives the
 * usage of each model call. If the events pass through JSON on their way to `record`, only the sums remain.
 *
 * The finish reason `error` fails the run, and a call that needs an approval ends it as `waiting`. Attempts that the
 * SDK resets, calls that are cut off, and arguments from before a repair are withdrawn. Data, files and sources become
 * CUSTOM events. The id of a data part is in `metadata["ai-sdk"].id`.
 *
 * Give it the result of `streamText`, so that it hides the exceptions of tools. A UI message stream is recorded with
 * the error texts that you would send to a browser. Of its usage, only `totalUsage` or `usage` in the message's
 * metadata counts, without a model and at the standard tier.
 */
export declare function agentEvents(
  stream:
    AsyncIterable<{ type: string }> | ReadableStream<{ type: string }> | { toUIMessageStream(options: any): unknown },
  runId: string,
): AsyncGenerator<AgentEvent & Record<string, any>, void, void>;
