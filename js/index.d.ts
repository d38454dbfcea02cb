/** An AG-UI event. The `StreamChunk` of TanStack AI is one, too. */
export type AgentEvent = { type: string };

/**
 * What arrives of a value that passes through JSON. A Date is a string, `undefined` is `null` unless it is a property,
 * and an object loses its methods and getters. A Map, a Set or a Response is empty. Bytes and BigInt keep their types.
 * The result of a step throws a TypeError when the agent reads a part that it has lost.
 */
export type Stored<T> = unknown extends T
  ? T
  : T extends string | number | boolean | bigint | null | Uint8Array
    ? T
    : T extends undefined | symbol | Function
      ? null
      : T extends void
        ? T
        : T extends { toJSON(...key: any[]): infer Json }
          ? Stored<Json>
          : T extends ArrayBufferView
            ? Record<string, number>
            : T extends ArrayBuffer
              ? T
              : T extends readonly (infer Item)[]
                ? Item[] extends T
                  ? T extends unknown[]
                    ? Stored<Item>[]
                    : readonly Stored<Item>[]
                  : { [I in keyof T]: Stored<T[I]> }
                : T extends Emptied
                  ? {}
                  : T extends Error
                    ? "stack" extends keyof T
                      ? StoredMembers<Omit<T, keyof Error>>
                      : StoredMembers<T>
                    : StoredMembers<T>;

type Emptied =
  | ReadonlyMap<any, any>
  | ReadonlySet<any>
  | PromiseLike<any>
  | RegExp
  | Response
  | Request
  | Headers
  | Blob
  | ReadableStream
  | AsyncIterable<any>;
type StoredMembers<T> = { [K in keyof T]: StoredMember<T[K]> };
type StoredMember<T> = unknown extends T ? T : T extends undefined | symbol | Function ? undefined : Stored<T>;

/**
 * Selects an overload if JSON certainly changes a type. The compiler cannot decide this for a type parameter, so a
 * generic function around a step still gets its own type back. So does a function without a result.
 */
type IfChanged<T> = unknown extends T
  ? unknown
  : [T] extends [void]
    ? never
    : [Stored<T>] extends [T]
      ? never
      : unknown;

declare const types: unique symbol;

/** The name of an agent, with the types of its input and its result. Give it wherever the option `agent` is taken. */
export interface Agent<Input extends object = any, Result = any> {
  readonly name: string;
  /** A declaration is its name in JSON. */
  toJSON(): string;
  /** Only the compiler sees it. */
  readonly [types]?: { input(input: Input): Input; result(result: Result): Result };
}

/**
 * Declares an agent once for all programs that use it. The compiler then checks `ask`, `serve`, `call`, `defer`,
 * `result` and `schedule`. Nothing checks the input at run time, so validate what comes from a frontend.
 *
 * @example
 * const research = defineAgent<{ topic: string }, { pages: number }>("research");
 * log.serve(async (run) => ({ pages: run.input.topic.length }), { agent: research });
 * const { runId } = await log.ask({ topic: "tides" }, { agent: research });
 * const { pages } = await log.result(runId);
 */
export declare function defineAgent<Input extends object = ChatInput, Result = void>(
  name: string,
): Agent<Input, Result>;

/** The id of a run, with the type of its result. Every string is one. */
export type RunId<Result = any> = string & { readonly [types]?: Result };

/** The fields of an input that runlog reads. */
export type ChatInput = {
  /** What the user said. */
  messages?: readonly Message[];
  /** Decisions on interrupts of the agent. */
  resume?: readonly Answer[];
};

/**
 * The decision on an interrupt. With `"runlog.askedBy"` in `metadata`, it counts only for the interrupt of the run with
 * that id. With `"runlog.seenDecisions"`, it counts only if the interrupt has that number of `earlierDecisions`. With
 * `"runlog.forwarded": true`, its `editedArgs` count as those of a browser.
 */
export type Answer = {
  interruptId: string;
  status: "resolved" | "cancelled";
  payload?: unknown;
  metadata?: Record<string, unknown>;
};

/** An AG-UI message. Its `role` says which fields it has. */
export type Message = {
  id: string;
  name?: string;
  subagentRunId?: string;
  encryptedValue?: string;
  metadata?: Record<string, any>;
} & (
  | { role: "user"; content: string | ContentPart[] }
  | { role: "assistant"; content?: string; toolCalls?: ToolCall[] }
  | { role: "tool"; content: string | ContentPart[]; toolCallId: string; error?: string }
  | { role: "system" | "developer" | "reasoning"; content: string }
  | { role: "activity"; content: Record<string, any>; activityType: string }
);

/** A text or an attachment in a message. */
export type ContentPart = { metadata?: Record<string, any> } & (
  | { type: "text"; text: string }
  | { type: "image" | "audio" | "video" | "document"; source: { type: string; value: string; mimeType?: string } }
  | { type: "binary"; mimeType: string; id?: string; url?: string; data?: string; filename?: string }
);

/** A call in a message of the assistant. `arguments` is JSON. */
export type ToolCall = {
  id: string;
  type: "function";
  function: { name: string; arguments: string };
  encryptedValue?: string;
  metadata?: Record<string, any>;
};

/** A message with any fields, because a frontend can add its own. For all checks, write `message as Message`. */
export type LooseMessage = { [Member in MemberOf<Message>]?: any } & Record<string, any>;

type MemberOf<T> = T extends unknown ? keyof T : never;

/**
 * A request that was rejected and that need not be repeated. `code` is from the table of problems in
 * docs/reference/errors.md, or `unreachable`, `cancelled`, `released`, `not_completed`, `run_timeout`,
 * `too_many_takeovers`, `steps_diverged`, `steps_unordered`, `context_lost`, `interrupt_outdated`,
 * `edit_not_supported`, `unclear_decision`, `approved_call_skipped`, `tool_not_durable`, `tool_call_skipped`,
 * `model_call_failed`, `wrong_client`, `wrong_argument`, `result_dropped`, `no_first_input` or `callback_failed`.
 */
export declare class RunlogError extends Error {
  constructor(code: string, message: string, details?: { problem?: Record<string, any>; cause?: unknown });
  readonly code: string;
  /** The HTTP status, if a node responded. */
  readonly status?: number;
  /** The response of the node. */
  readonly problem?: Record<string, any>;
}

/**
 * An error for the readers of a run. If it ends the agent, RUN_ERROR has its `message` and its `code` instead of "The
 * agent failed.". It also counts as the `cause` of another error, and in an uncaught step or child. The outermost one
 * wins. Its own `cause` stays private.
 */
export declare class PublicError extends Error {
  constructor(code: string, message: string, options?: { cause?: unknown });
  readonly code: string;
}

/**
 * What a step or a child has thrown, made from its record. It is the same on each host, so it has the thrown class only
 * if that is built in, such as TypeError. Decide by `name`, `code` or `status`. Other properties stay if they are
 * numbers, booleans or short texts.
 */
export interface Cause extends Error {
  code?: string | number;
  status?: number;
  [member: string]: unknown;
}

/** The function of a step has thrown or timed out, or a child has not completed. The error is the same on each host. */
export declare class StepFailed extends Error {
  readonly cause: Cause;
  /**
   * `step_timeout`, or `result_not_stored` if the function has returned. Such a step never runs again. For a child also
   * `question_expired`, or the code of its RUN_ERROR.
   */
  readonly code?: string;
  /** The child that has not completed. */
  readonly runId?: string;
}

/** A step with `repeat: false` has lost its host, or has timed out. Nobody knows whether it had its effect. */
export declare class StepInterrupted extends StepFailed {}

export interface Options {
  /** The name of this process. No other process may use it. The default is a random name. */
  holder?: string;
  /** How long this process may be silent before another one can take its runs over. Default: 15000. */
  leaseMs?: number;
  /** How long a run then waits for another host. With 0 the cluster ends it at once. Default: 60000. */
  takeoverMs?: number;
  /**
   * The default of `keepWaiting` in `ask`. A run that `record` creates has only `takeoverMs`, because no `serve` takes
   * it. Default: false.
   */
  keepWaiting?: boolean;
  /**
   * A run fails after more takeovers than this in a row without progress. Releases do not count. A claim that arrives
   * after its host has given up does count. So with 0, a run can fail although no agent has seen it. Default: 5.
   */
  maxTakeovers?: number;
  /**
   * Sends all requests. By default, Node.js uses `node:http`, which needs less CPU. It uses the global `fetch` if the
   * program has replaced that, or has given it a dispatcher or a proxy.
   */
  fetch?: typeof fetch;
  /** Headers of each request. A function is called for each request. Default: none. */
  headers?: Record<string, string> | (() => Record<string, string> | Promise<Record<string, string>>);
  /**
   * A key or a ticket of a cluster with access control. A function is called for a new one when the cluster no longer
   * accepts the last one. Default: none.
   */
  access?: string | (() => string | Promise<string>);
  /**
   * With the tenant `acme`, the run `r1` of your program is `acme:r1` in the cluster, and so are threads, locks and
   * what the stores of TanStack AI keep. A key for the prefix `acme:` then covers every id that your program, a library
   * or a frontend chooses. Ids that begin with `acme:` already stay as they are. Default: none.
   */
  tenant?: string;
  /** Called with each error that the client repeats the request for. Default: none. */
  onRetry?: (error: RunlogError) => void;
  /**
   * With `false`, this client does not wrap `process.emit`. An unhandled error of an agent then ends the process. It
   * also registers no hook in the AI SDK, so the calls of that SDK inside a tool do not count. Default: true.
   */
  globalHooks?: boolean;
}

export interface RecordOptions {
  /** To take a run over, give its id. The default is a new id. */
  runId?: string;
  /** The conversation. By default, a new run has a conversation of its own. */
  threadId?: string;
  /**
   * Goes into RUN_STARTED. `{ messages }` is what the user said, and becomes part of the transcript. Default: none.
   * With decisions in it, `record` stores RUN_STARTED before it calls the agent, and drops one that the agent returns.
   */
  input?: Record<string, any>;
  /**
   * What the source sends if the run has events of an earlier host. `replay`: the run from its beginning. `continue`:
   * only what comes after `tail`. By default, it replays, but the run fails with `tool_not_durable` if the log has a
   * tool call. An agent that uses steps ignores it. An array is always replayed, because it runs no tools.
   */
  onTakeover?: "replay" | "continue";
  /** Puts what the agent returns into RUN_FINISHED, as JSON. Everybody who may read the run sees it. Default: false. */
  result?: boolean;
  /** How long to wait if another host has the run. Default: 0. */
  waitMs?: number;
  /** `reject`: fail with `thread_busy` if another run of the thread is open. The default is as in `ask`. */
  onBusy?: "allow" | "reject";
  /** The run that this one follows. The default is the previous run of the thread. */
  parentRunId?: string;
  /** Labels for filters, and for `run.metadata`. Default: none. */
  metadata?: Record<string, any>;
  /** The lease of this run. The default is that of the client. */
  leaseMs?: number;
  /** The window of this run. The default is that of the client. */
  takeoverMs?: number;
  /** Gives the run up, so that another host can continue it. To end a run, use `cancel`. */
  signal?: AbortSignal;
}

export interface StepOptions {
  /** With `false`, a step that was cut off does not run again. Default: `true`. */
  repeat?: boolean;
  /**
   * Calls the function again after an error, with the same `key`. `attempts` counts the first call, too. The first
   * delay is `delayMs` (default: 1000). It doubles up to one hour, plus up to 25 % at random. An error's `retryAfterMs`
   * replaces it. With `when`, only the errors for which it is true lead to another attempt. It gets what the function
   * has thrown. By default, a step has one attempt.
   */
  retry?: { attempts: number; delayMs?: number; when?: (error: any) => boolean };
  /**
   * Limits each attempt, to at most 400 days. Then `step.signal` aborts, and the attempt fails at once with the code
   * `step_timeout`. Its later text and result are dropped. With `repeat: false`, the step ends as interrupted and gets
   * no further attempt. Default: none.
   */
  timeoutMs?: number;
}

/** The options that `invoke` has for each framework. */
export type LoopOptions = {
  /**
   * The `timeoutMs` of each tool. The model then reads that the tool has timed out. When a timeout or a signal ends the
   * loop, its tools time out, too.
   */
  toolTimeoutMs?: number;
  /**
   * Stores the instructions, the names of the tools and the settings of each model call, for credentials with `write`.
   * Equal ones are stored once in a run.
   */
  storeInstructions?: boolean;
  /** Gives the model the `system` and `developer` messages that a ticket without `write` has sent, too. */
  allowUntrustedInstructions?: boolean;
  /**
   * Also applies `editedArgs` that come from a credential without `write`, through `submit`, or with the `input` of
   * `record`. So a browser can choose the input of a tool.
   */
  allowUntrustedEdits?: boolean;
  /** Only a credential with `write` on the thread can approve a call, and only with `resume`. */
  approvalsNeed?: "write";
};

export interface CallOptions<Name = string> {
  /** Only a `serve` with this `agent` gets the child. By default, the child has no name. */
  agent?: Name;
  /** Of the child. Default: none. */
  metadata?: Record<string, any>;
  /** As in `ask`. Default: none. */
  limit?: AskOptions["limit"];
  /** The child times out this long after the call, and the call fails with the code `step_timeout`. Default: none. */
  timeoutMs?: number;
}

/** Options whose `agent` is a declared one. */
type Declared<Options, Input extends object, Result> = Omit<Options, "agent"> & { agent: Agent<Input, Result> };

/** How a run has ended. */
export type EndStatus = Exclude<RunStatus, "running">;

export interface DeferOptions<Name = string> extends Omit<CallOptions<Name>, "timeoutMs" | "metadata"> {
  /** The child runs only after one of these statuses, and is skipped otherwise. The default is all of them. */
  on?: readonly EndStatus[];
}

/** Starts steps. A new host calls the agent from its start, and each finished step returns its stored result. */
export interface StepRunner {
  /**
   * Calls `fn` unless the run has the result of this step. A step is found by its name, and by how often the name was
   * used before. A new host gets the stored results in their old order. The result passes through JSON, also the first
   * time: see `Stored`. Rejects with `StepFailed` if `fn` throws.
   */
  step<T>(
    name: string,
    fn: ((step: Step) => T | PromiseLike<T>) & IfChanged<T>,
    options?: StepOptions,
  ): Promise<Stored<T>>;
  /** The same for a result that JSON does not change. */
  step<T>(name: string, fn: (step: Step) => T | PromiseLike<T>, options?: StepOptions): Promise<T>;
  /** What `step` has in common with `tool`. Only a call of either of them, such as `run[kind](…)`, selects it. */
  step<T>(name: string, fn: (step: Step) => T | PromiseLike<T>, options?: StepOptions): Promise<T | string>;
  /**
   * A step whose result or error is also the TOOL_CALL_RESULT of a call. If it was cut off and has `repeat: false`, the
   * result is the text `{"status":"interrupted","reason":"host_lost"}`. After a timeout, the reason is `timeout`.
   */
  tool<T>(
    callId: string,
    fn: ((step: Step) => T | PromiseLike<T>) & IfChanged<T>,
    options?: StepOptions,
  ): Promise<Stored<T> | string>;
  /** The same for a result that JSON does not change. */
  tool<T>(callId: string, fn: (step: Step) => T | PromiseLike<T>, options?: StepOptions): Promise<T | string>;
  /**
   * Lets new code add or remove steps while runs are open. It is false if an earlier host has passed this point with
   * the old code: take the old path then. The first result for a name holds for the whole agent, or for the whole step
   * that calls it.
   */
  changed(name: string): Promise<boolean>;
  /**
   * Continues after this many milliseconds, or at this date. If all waits of a run can last longer than 5 s and no
   * other step runs, `serve` releases the run: the agent ends as after `close`, and any host calls it again later.
   */
  sleep(name: string, time: number | Date): Promise<void>;
  /**
   * Returns the inputs of the runs that are queued behind this one, oldest first. Their messages become part of this
   * run, and those runs end. With `waitMs`, which may be `Infinity`, it waits for the first one as `sleep` does, and
   * returns `[]` after that time. The default of `waitMs` is `Infinity` with a `signal`, and otherwise 0.
   *
   * An inbox that waits beside another open step needs a `signal`, or the run fails with a TypeError. It then listens
   * until the agent aborts that, and rejects with the reason. A new host must repeat the abort, so it must not come
   * from a timer or an inner step. If it returns inputs all the same, it has taken them.
   *
   * A wait of at most 5 s needs no signal beside children that were called before it. Once one of them has ended, it
   * leaves the messages to the next inbox, and returns `[]`.
   */
  inbox(name: string, options?: { waitMs?: number; signal?: AbortSignal }): Promise<Array<Record<string, any>>>;
  /**
   * Creates a child run with this input, once, and waits for it as `sleep` does. Returns what the child's agent
   * returns, as JSON. Rejects with `StepFailed` if the child does not complete. The child's input and result must be
   * plain JSON. If the child returns the result of an adapter's `invoke`, the caller gets its final text or output.
   */
  call<Input extends object, Result>(
    name: string,
    input: NoInfer<Input & ChatInput>,
    options: Declared<CallOptions, Input, Result>,
  ): Promise<Stored<Result>>;
  /** The same for an agent with a plain name. */
  call<T = any>(name: string, input?: Record<string, any>, options?: CallOptions): Promise<T>;
  /**
   * Creates a child run, once, that waits until this run has ended. Use it to clean up, also after a cancel. Call it
   * before the step that creates the thing.
   */
  defer<Input extends object>(
    name: string,
    input: NoInfer<Input & ChatInput>,
    options: Declared<DeferOptions, Input, any>,
  ): Promise<void>;
  /** The same for an agent with a plain name. */
  defer(name: string, input?: Record<string, any>, options?: DeferOptions): Promise<void>;
}

/** What the function of a step gets. Its methods start steps inside this one, in every runtime. */
export interface Step extends StepRunner {
  /** The same in each attempt. Use it as the idempotency key of an effect. */
  readonly key: string;
  /** Counts from 1. If a host dies in the first moments of a step, the next attempt can have the same number. */
  readonly attempt: number;
  /** Aborts with the signal of the run, and when this attempt or a step around it times out. */
  readonly signal: AbortSignal;
  /** Streams the text of an assistant message. The text is withdrawn if the step fails or is cut off. */
  text(delta: string): void;
  /** Streams reasoning, as `text` does. */
  reasoning(delta: string): void;
  /** Adds a tool call to the step's message. It is stored with the result of the step, or never. */
  toolCall(id: string, name: string, args: unknown): void;
  /** Adds events. They are stored with the result of the step, or never. */
  emit<E extends AgentEvent[]>(...events: E): void;
  /**
   * Stores a CUSTOM event at once. It stays if the step fails or is cut off. An event that the cluster rejects is
   * dropped. Readers get all progress again after a reload. So send only what is new: if each event has the whole text
   * so far, a document of 16 kB can make 33 MB.
   */
  progress(name: string, value?: unknown): void;
  /**
   * Counts one model call, which the node prices by itself. It also counts if the step or the run fails. `invoke` and
   * `fetchFor` count their calls, and so do the calls of the AI SDK inside a step.
   */
  usage(tokens: Usage): void;
}

/**
 * The tokens of all models together. `inputTokens` includes the cached ones, and `totalTokens` is input plus output.
 */
export interface UsageSoFar {
  inputTokens: number;
  outputTokens: number;
  cachedInputTokens: number;
  totalTokens: number;
  /** It is false if the providers may have billed more tokens. */
  complete: boolean;
  /** Why the sum is not complete. */
  gaps: UsageGap[];
}

/**
 * The usage of one model call. Without `inputTokens` or `outputTokens`, the sums of its run are incomplete. An invalid
 * report is an error, and has the same effect. By default, the parts are 0, and the other fields are absent.
 */
export interface Usage {
  /** With `model`, it groups the statistics and finds the price. */
  provider?: string;
  /** The model that has replied. */
  model?: string;
  /** The model of the request, if that is another one. */
  requestedModel?: string;
  /** The provider's word for the service tier, such as "priority" or "flex". */
  tier?: string;
  /** Anthropic's `inference_geo`. */
  region?: string;
  /** The whole prompt, with the reads and writes of the cache. */
  inputTokens?: number;
  /** The whole reply, with its reasoning. */
  outputTokens?: number;
  /** The provider's own sum. */
  totalTokens?: number;
  /** A part of `outputTokens`. */
  reasoningTokens?: number;
  /** The part of `inputTokens` that was read from the cache. */
  cachedInputTokens?: number;
  /** The part of `inputTokens` that was written to the cache. */
  cacheWriteInputTokens?: number;
  /** The part of `cacheWriteInputTokens` that lives for an hour. */
  cacheWrite1hInputTokens?: number;
  /** A part of `inputTokens`. */
  audioInputTokens?: number;
  /** A part of `outputTokens`. */
  audioOutputTokens?: number;
  /** A part of `outputTokens`. */
  imageOutputTokens?: number;
  /** The searches that the provider bills. */
  webSearches?: number;
  /** The provider's fetches, which are free. */
  webFetches?: number;
}

/** Selects the runs of a list, a search or statistics. By default, it selects all runs. */
export interface RunFilter<Name = string> {
  /** The beginning of the run id. */
  prefix?: string;
  /** The beginning of the id of the run's thread. */
  threadPrefix?: string;
  /** Only the runs of this thread. */
  threadId?: string;
  /** Only runs with this status. */
  status?: RunStatus;
  /** Only runs that were created with this `agent`. */
  agent?: Name;
  /** Only runs whose metadata has all these fields at its top level. A value has at most 256 bytes. */
  metadata?: Record<string, string | number | boolean>;
  /** Only runs that called this tool. */
  tool?: string;
  /** Only runs that started at this time or later. A number is in milliseconds since 1970. */
  since?: Date | number;
  /** Only runs that started before this time. */
  until?: Date | number;
}

export interface RunListOptions<Name = string> extends Omit<RunFilter<Name>, "tool"> {
  /** Only runs whose last event came at least so long after their creation. Default: none. */
  minDurationMs?: number;
  /** Adds a `summary` to each row. It has a title, tool calls and tokens. Default: false. */
  summary?: boolean;
  signal?: AbortSignal;
}

/** The filters apply to a thread's id, its metadata, its last activity, and the agent of its newest run. */
export type ThreadListOptions<Name = string> = Omit<
  RunListOptions<Name>,
  "threadPrefix" | "threadId" | "status" | "minDurationMs"
> & {
  /** `false` leaves out the threads of child runs, such as sub-agents and deferred work. Default: true. */
  children?: boolean;
};

export interface ListedThread {
  threadId: string;
  /** The number of runs. */
  runs: number;
  /** In milliseconds since 1970. */
  lastActivity: number;
  activeRuns: string[];
  metadata?: Record<string, any>;
  summary?: Summary & Record<string, any>;
}

/** What a list says about a run or a thread, with the option `summary`. */
export type Summary = {
  title: string;
  toolCalls: number;
  failedToolCalls: number;
  inputTokens: number;
  outputTokens: number;
  cachedInputTokens?: number;
  /** The providers may have billed more tokens. */
  tokensIncomplete?: true;
};

/** A credential of a secure cluster: the id of its key, and the `sub` of a ticket. */
export interface Creator {
  key: string;
  sub?: string;
}

/** A request of an agent for a decision of a person. The run ends with it, and a later run resumes it. */
export interface Interrupt {
  interruptId: string;
  runId: string;
  status: "pending" | "resolved" | "cancelled" | "expired";
  interrupt: Record<string, any>;
  answeredBy?: Creator;
  /** The run that has brought the decision. */
  byRunId?: string;
  /** What the decision says. It is absent if the payload is neither a yes nor a no. */
  verdict?: "approved" | "denied" | "mixed" | "cancelled";
  /** The decisions after which it has reopened, the oldest first. `begun` is false if no host has got the run. */
  earlierDecisions?: (Pick<Interrupt, "verdict" | "response" | "answeredBy"> & {
    runId: string;
    runStatus: "failed" | "lost" | "cancelled";
    decidedAt: number;
    begun: boolean;
  })[];
  /** The `payload` of the decision. */
  response?: unknown;
  /**
   * The call as the approver saw it, without any edit. `arguments` is JSON text. In `run.history()`, the interrupts
   * that this run has resolved have it. Take the arguments from here, because later runs can change the call in the
   * messages.
   */
  toolCall?: { name: string; arguments: string };
  [member: string]: unknown;
}

export interface ListedInterrupt extends Interrupt {
  threadId: string;
  agent?: string;
  /** In milliseconds since 1970. */
  askedAt: number;
  /** With `outcomes`: what has become of its tool call on the newest branch, if that is known and may be read. */
  callOutcome?: CallOutcome;
  /** With `outcomes`: the run that has given that call its result. */
  resultRunId?: string;
}

/** What has become of a tool call. A call that is `interrupted` may have had its effect. */
export type CallOutcome = "succeeded" | "failed" | "waiting" | "denied" | "interrupted" | "open";

export interface InterruptOptions {
  /** A label for your frontend. Default: `input_required`. */
  reason?: string;
  /** The text for the person. Default: none. */
  message?: string;
  /** The tool call to approve. Default: none. */
  toolCallId?: string;
  /** After this time, the interrupt can only be cancelled. By default, it never expires. */
  expiresAt?: Date | string;
  /** Only a credential with `write` on the thread can decide on it. By default, `create` is enough. */
  needs?: "write";
  /**
   * The cluster rejects a resolved decision with 422, unless `payload.approved` is a boolean. The interrupt then stays
   * open. By default, any payload is accepted.
   */
  expects?: "approval";
}

/** Something that has happened to a run. */
export interface Change {
  offset: number;
  change:
    "created" | "ready" | "acquired" | "lapsed" | "released" | "sleeping" | "cancelRequested" | "waiting" | "ended";
  runId: string;
  threadId: string;
  status: RunStatus;
  epoch: number;
  holder?: string;
  tail: number;
  /** In milliseconds since 1970. */
  time: number;
}

/** A deletion, a purge, or a patch of a run. `threadUpdated` is a patch of a thread, and names its newest run. */
export interface Edit extends Omit<Change, "change" | "status"> {
  change: "deleted" | "purged" | "updated" | "threadUpdated";
  status?: undefined;
}

export interface ChangesOptions extends Pick<RunFilter, "prefix" | "threadPrefix"> {
  /** The offset at which to begin, or `tail` for the next change. The default is the oldest change. */
  from?: number | "tail";
  signal?: AbortSignal;
}

export interface SyncOptions extends Omit<ChangesOptions, "from"> {
  /**
   * The last `next` that you have saved, with the same cluster, prefixes and grants. It can need more than 32 bits. By
   * default, `sync` begins with a list.
   */
  from?: number | bigint | string | null;
}

/** Tells a program how to update its copy of the runs. */
export type SyncItem =
  /** A list begins. Mark all rows. */
  | { change: "reset"; runId?: undefined; next?: undefined }
  /** Store the run without the mark. It lacks `usage`, `result` and `error`. */
  | (RunDetails & { change: "listed"; next?: undefined })
  /** The list is complete. Remove the marked rows. */
  | { change: "synced"; runId?: undefined; next: number }
  /** Read the run again, or remove it. */
  | ((Change | Edit) & { next: number })
  /** Only other runs have changed. */
  | { change: "progress"; runId?: undefined; next: number };

export interface SearchOptions<Name = string> extends RunFilter<Name> {
  /** The highest number of hits, at most 1,000. The default is 20. */
  limit?: number;
  /** The `cursor` of the previous page. By default, you get the first page. */
  cursor?: string;
  signal?: AbortSignal;
}

/** A message that a search found. */
export interface Hit {
  runId: string;
  threadId: string;
  messageId: string;
  role: string;
  /** The offset of the event that began the message. */
  offset: number;
  /** Plain text around the first word. Escape it before you put it into HTML. */
  snippet: string;
}

export interface SearchPage {
  hits: Hit[];
  scannedRuns: number;
  /** How many runs were skipped, because the archive does not give them. */
  archivedRuns: number;
  /** It is present if runs remain. */
  cursor?: string;
}

export interface StatsOptions<Name = string> extends RunFilter<Name> {
  /**
   * By default, `metadata` and `agent` also select the children and resumed runs whose work a matching run has begun.
   * With false, only a run's own values count.
   */
  inheritMetadata?: boolean;
  /** Adds `intervals`. Default: none. */
  interval?: "hour" | "day";
  /** That of the intervals, such as "Europe/Berlin". The default is UTC. */
  timeZone?: string;
  /** Adds `groups`. Only failed and lost runs have a cause. Default: none. */
  by?: "tenant" | "agent" | "cause" | `metadata.${string}`;
  signal?: AbortSignal;
}

/** Why a sum of tokens or a cost is not complete. */
export interface UsageGap {
  /** As "provider/model". */
  model?: string;
  /** The last four concern only a cost. */
  reason:
    | "unfinished"
    | "host_lost"
    | "no_counts"
    | "total_above_parts"
    | "no_usage"
    | "too_many_models"
    | "no_price"
    | "unpriced_tier"
    | "unpriced_count"
    | "summed_calls";
  detail?: string;
}

/** What tokens have cost, according to the node's `--prices`. */
export interface CostEstimate {
  /** US dollars for the tokens that have a price. */
  usd: number;
  /** It is false if `usd` lacks some tokens. */
  complete: boolean;
  /** Why it is not complete. */
  gaps?: UsageGap[];
  /** The models without a price, as "provider/model". */
  unpricedModels?: string[];
  /** The models that have replied without reporting their tokens. */
  unmeteredModels?: string[];
}

/** The figures of an interval or a group. */
export interface Subtotal {
  runs: Record<RunInfo["status"], number>;
  /** Those of the running runs that have no host. */
  queued?: number;
  toolCalls: number;
  failedToolCalls: number;
  inputTokens: number;
  outputTokens: number;
  /** A part of `inputTokens`. */
  cachedInputTokens: number;
  /** The providers may have billed more tokens. */
  tokensIncomplete?: true;
  /** It is absent if the node has no prices. */
  cost?: CostEstimate;
  /** Percentiles of the time from a run's creation to its end. They are absent if no run has ended. */
  p50Ms?: number;
  p99Ms?: number;
}

/** The runs with the same value. */
export interface StatsGroup extends Subtotal {
  /** The tenant, the agent, the value in the metadata, or the error's code. It is absent for the runs without one. */
  value?: string;
  /** The second part of a cause: the class of the exception. It needs `write` on the run. */
  exception?: string;
  /** Marks the sum of all groups beyond 10,000. */
  rest?: true;
  /** For a cause: when the example has ended. */
  latestAt?: number;
  /** For a cause: the run that has ended last. The exception's message and the step need `write` on it. */
  example?: { runId: string; message: string; step?: string };
  /** For a cause: the value of the parameter `cause` with which `GET /v1/runs` lists its runs. */
  cause?: string;
  /** For a cause: the most frequent messages. */
  messages?: Ranking;
  /** For a cause: the steps that have ended most runs, such as `order/charge` or `tool:refund`. */
  steps?: Ranking;
  /** For a cause: the runs whose exceptions and steps are left out, because the credential lacks `write` on them. */
  hiddenRuns?: number;
}

/** The 20 most frequent texts of some runs. */
export interface Ranking {
  top: { text: string; runs: number }[];
  /** The runs with other texts. */
  otherRuns?: number;
}

export interface Stats {
  runs: Record<RunInfo["status"], number>;
  /** Most calls first. The times are absent if no duration is known. */
  tools: {
    name: string;
    calls: number;
    failed: number;
    interrupted: number;
    denied?: number;
    p50Ms?: number;
    p99Ms?: number;
    /** Marks the sum of all tools beyond 10,000. Its name is empty. */
    rest?: true;
  }[];
  usage: {
    provider: string;
    model: string;
    inputTokens: number;
    outputTokens: number;
    cachedInputTokens?: number;
    cacheWriteInputTokens?: number;
    /** The providers may have billed more tokens. */
    tokensIncomplete?: true;
    cost?: CostEstimate;
    /** The entry of the node's prices that has matched. */
    priceKey?: string;
    /** Marks the sum of the models that have no row of their own. Its names are empty. */
    rest?: true;
  }[];
  /** The sums of all models. `complete` is false if the providers may have billed more, and `gaps` says why. */
  tokens: {
    inputTokens: number;
    outputTokens: number;
    cachedInputTokens?: number;
    complete: boolean;
    gaps?: UsageGap[];
  };
  /** It is absent if the node has no prices. */
  cost?: CostEstimate;
  /** The oldest first, without gaps. The period can cover only a part of the first and of the last one. */
  intervals?: (Subtotal & { start: number; end: number })[];
  /** The most expensive first, or else those with the most tokens. Causes are sorted by their number of runs. */
  groups?: StatsGroup[];
  /** It is false if `groups` has a rest. Then the ranking can miss any group. */
  groupsComplete?: boolean;
  archivedRuns: number;
  /** The numbers include the runs that started at this time or later. */
  since: number;
  /** It is false if the node had no time for all runs. Then `since` is later than requested. */
  complete: boolean;
}

/** One branch of a conversation. */
export interface History {
  messages: LooseMessage[];
  /** The interrupts that the runs of the branch have raised, with their decisions. */
  interrupts: ThreadInfo["interrupts"];
  /** The calls that wait for a result from the frontend, if there are any. Only `log.history` sets it. */
  pendingToolCallIds?: string[];
}

/** What an agent gets. It either uses steps, or returns events. */
export interface RecordContext extends StepRunner {
  /**
   * A step that returns the tokens of this run, with those of its children that have ended. So an agent can keep a
   * budget, and each host takes the same decision. A call that still runs counts only as far as its provider has
   * reported. The failed run before a retry does not count.
   */
  usage(name: string): Promise<UsageSoFar>;
  /** Aborts when the agent must stop: the run was cancelled, taken over, ended or given up, or has timed out. */
  readonly signal: AbortSignal;
  readonly runId: string;
  readonly threadId: string;
  /** The name that the run was created with. */
  readonly agent?: string;
  /**
   * The metadata that the run had when this host got it. A later host can see later changes, so decide by them only
   * inside a step.
   */
  readonly metadata: Readonly<Record<string, any>>;
  /** The failed or lost run that this one continues. */
  readonly retryOf?: string;
  /** Who has created the run, on a secure cluster. In a retry, it is who has created the first run. */
  readonly createdBy?: Creator;
  /**
   * Of a run that a schedule has created: the time that it stands for, in milliseconds since 1970. The run can start
   * later.
   */
  readonly scheduledAt?: number;
  /** Goes up by one with each host. */
  readonly epoch: number;
  /** Whether the run has events of an earlier host. */
  readonly takenOver: boolean;
  /**
   * Whether an earlier host has got further than the caller is now, in the agent or in the caller's step. Use it to
   * leave out repeated logs and metrics. The steps that an agent calls must not depend on it.
   */
  isReplaying(): boolean;
  /** The number of events in the log. */
  readonly tail: number;
  /** Makes the run end as `waiting`. The `input.resume` of the next run has the decision. */
  interrupt(id: string, details?: InterruptOptions): void;
  /**
   * The branch of this run, up to its user message. It throws `interrupt_outdated` if the run approves a call of
   * another branch.
   */
  history(): Promise<History>;
  /**
   * Returns a list that the earlier runs of this branch have saved, such as a framework's own history. Readers never
   * see it. It throws `run_deleted` if the list needs a run that is gone, unless `partial` accepts the rest. The
   * default of `partial` is false.
   */
  recall<Item = any>(name: string, options?: { partial?: boolean }): Promise<PrivateList<Item>>;
}

/** What `run.recall` returns. */
export interface PrivateList<Item = any> {
  /** What the earlier runs of the branch have saved last. Each host of the run gets the same, and may change it. */
  readonly items: Item[];
  /** Whether items are missing, because an earlier run was deleted. */
  readonly isPartial: boolean;
  /**
   * Replaces the list for later runs. The items are JSON, and only the new ones are stored. It does not wait.
   *
   * Inside a step, the save is stored with the step's result, or never. Otherwise it goes with the run's next append.
   * That holds after a failure, too, and for 2 s after a Stop. A list can have 1,048,576 items and 256 MiB.
   */
  save(items: readonly Item[]): void;
}

/**
 * Returns the run of the calling code, for example in a logger. It needs an agent with steps, and AsyncLocalStorage.
 */
export declare function currentRun(): RecordContext | undefined;

/** Orders the ready runs of one tenant. It never puts a run before those of another tenant. */
export type Priority = "high" | "normal" | "low";

export interface AskOptions<Name = string> {
  /**
   * Requests with the same key make one run. So a frontend can repeat a request whose response was lost. With another
   * input or agent, `ask` fails with `key_conflict`. It must not be empty. The default is `runId`, or else a random
   * key.
   */
  key?: string;
  /** The default is a new id. Without a `key`, the id also serves as one. */
  runId?: string;
  /** The conversation. The default is a new thread. */
  threadId?: string;
  /**
   * What happens if another run of the thread is open. `allow`: both go on. `reject`: fail with `thread_busy`.
   * `enqueue`: wait until all older runs have ended, or fail with `queue_full` if 100 runs wait. `interrupt`: the same,
   * and cancel the older runs.
   *
   * The default is `enqueue` if the input has messages, and the run has no `newBranch`, `parentRunId` or `startAt`.
   * Otherwise it is `allow`.
   */
  onBusy?: "allow" | "reject" | "enqueue" | "interrupt";
  /** Only a `serve` with this `agent` gets the run. By default, the run has no name. */
  agent?: Name;
  /**
   * The run waits until this time, at most 400 days. A number is in milliseconds since 1970. Meanwhile, it blocks its
   * thread's queue only if it was enqueued. The default is now.
   */
  startAt?: Date | number;
  /**
   * The run waits while `max` runs with this key have a host. The key belongs to the tenant of the thread. A run whose
   * host has died keeps its slot. Default: none.
   */
  limit?: { key: string; max: number };
  /**
   * The run fails with `run_timeout` this long after its first host has got it. Sleeps count. At most 400 days.
   * Default: none.
   */
  timeoutMs?: number;
  /**
   * How long the run is kept after its end. `Infinity` or -1 is for ever. By default, the retention of the cluster
   * applies.
   */
  retainMs?: number;
  /** The run that this one follows on its branch. The default is the previous run of the thread. */
  parentRunId?: string;
  /** The run follows no other run of its thread. Default: false. */
  newBranch?: boolean;
  /**
   * With `newBranch`: whether the run is a job of its own, or an edit of the chat's first message. An edit replaces the
   * earlier runs, so their calls can no longer be approved. The default is `true`, unless `onBusy` is `"interrupt"` or
   * the input has a `resume`.
   */
  independent?: boolean;
  /** Labels for filters, and for `run.metadata`. Default: none. */
  metadata?: Record<string, any>;
  /**
   * How long the run may be ready while no host for it is alive, before the cluster ends it. The default is that of the
   * client.
   */
  takeoverMs?: number;
  /**
   * The run never ends as `lost`, however long no host is alive. Use it for jobs. It overrides `takeoverMs`. Children,
   * resuming runs and retries inherit it. The default is that of the client.
   */
  keepWaiting?: boolean;
  /** Children, resuming runs and retries inherit it. It needs the same permission as `limit`. Default: `normal`. */
  priority?: Priority;
  signal?: AbortSignal;
}

/**
 * The options of `submit`, which compares the frontend's list with the thread.
 *
 * A replacement cancels the open and queued runs, unless the ticket sets `onBusy` to `allow` or `reject`. It cancels
 * the interrupts of the replaced turns, so the agent's input can have both `messages` and `resume`. A request with a
 * decision or a `parentRunId` replaces nothing. An edit of a queued message cancels only that message and the later
 * ones.
 *
 * Tool results are sent for the calls that a finished run has left open. A result is ignored if its call has an
 * interrupt, or if that run was stopped or has failed. While that run is open, a list with only new results gets
 * `thread_busy`. If staff approve another call of the same reply, the model does not get the result of the frontend's
 * tool.
 *
 * An empty thread also gets the earlier messages, unless it was deleted. They must fit into one request.
 */
export interface SubmitOptions extends Omit<AskOptions, "runId" | "onBusy" | "startAt" | "newBranch" | "independent"> {
  threadId: string;
  /**
   * The last run that this frontend has loaded or followed. It tells the turns that the user has removed from those of
   * other tabs. A decision counts only for an interrupt that was raised up to that run.
   */
  shownRunId?: string;
}

export interface ScheduleOptions<Name = string> extends Pick<
  AskOptions<Name>,
  "agent" | "limit" | "priority" | "timeoutMs" | "retainMs" | "metadata" | "signal"
> {
  /**
   * Five fields, such as `0 7 * * MON-FRI`. Or `@hourly`, `@daily`, `@weekly`, `@monthly`, or `@every 90s` with at
   * least one second.
   */
  cron: string;
  /** A name such as `Europe/Berlin`. Default: `UTC`. */
  zone?: string;
  /** Pauses or resumes the schedule. By default, a pause stays as it is. */
  paused?: boolean;
}

export interface Schedule extends Omit<ScheduleOptions, "signal"> {
  scheduleId: string;
  zone: string;
  paused: boolean;
  input?: Record<string, any>;
  /** The next three times in milliseconds since 1970, also during a pause. */
  next: number[];
  lastRunId?: string;
  /** The last run is open. Until it ends, the next times get no run. */
  blocked?: boolean;
  /** How many times in a row got no run, because the last run was open or the key had expired. */
  skipped?: number;
  /** When the key that has set the schedule expires. Later times create no run. */
  expiresAt?: number;
}

/** What the agent of `serve` gets. */
export interface ServeContext<Input = Record<string, any>, M = LooseMessage> extends RecordContext {
  /**
   * What the run was created with. For a declared agent, a run that resumes an interrupt also has the fields of
   * `firstInput` that it lacks, except `messages`. Whoever resumes it can replace them.
   */
  readonly input: Input;
  /**
   * The input of the run that began the work, through any chain of interrupts and retries. Whoever resumes it cannot
   * change it, so take amounts and recipients from here. If somebody has deleted that run, reading it throws
   * `no_first_input`.
   */
  readonly firstInput: Input;
  /** The branch of the conversation up to the user message, as AG-UI messages. */
  readonly messages: M[];
  /** The run whose `call` has created this one. It gets what the agent returns. */
  readonly callerRunId?: string;
  /** Of a child from `defer`: how its caller has ended. */
  readonly callerStatus?: EndStatus;
}

/** What the function of a declared agent gets: `AgentContext<typeof research>`. */
export type AgentContext<A extends Agent> =
  A extends Agent<infer Input> ? ServeContext<Stored<Input> & ChatInput, Message> : never;

export interface ServeOptions<Name = string> {
  /** Only threads whose id begins with this text. The default is all threads. */
  prefix?: string;
  /** Only runs that were created with this `agent`. By default, only runs without a name. */
  agent?: Name;
  /**
   * The most runs that this call works on at the same time. Runs that only wait for children do not count. Default:
   * 1000.
   */
  concurrency?: number;
  /** Ends `serve` when it has had no run for this time, and the cluster has none for it. By default, it goes on. */
  idleMs?: number;
  /** As in `record`, with the same default. */
  onTakeover?: "replay" | "continue";
  /**
   * As in `record`. The client that has called `ask` gets the value from `log.result`. For a declared agent, the
   * default is `true`.
   */
  result?: boolean;
  /** Keeps a long conversation within the context of the model. Default: none. */
  summarize?: Summarize;
  /** Called with the outcome of each run that this process has executed. By default, errors are logged. */
  onEnd?: (run: Outcome & { runId: string; threadId: string }) => void;
  /** Ends `serve`, and gives its runs up. */
  signal?: AbortSignal;
}

/**
 * Replaces the older turns with a summary in `run.messages`, `run.history()`, `historyFor` and `invoke`. Readers of the
 * thread keep all messages. The agent must not return events.
 */
export interface Summarize {
  /** A conversation with more characters gets a summary before the agent starts. They count as for `maxChars`. */
  aboveChars: number;
  /** The newest turns that fit into so many characters stay. The default is a quarter of `aboveChars`. */
  keepChars?: number;
  /**
   * Returns the summary of messages, which include the previous summary. It runs as a step, whose model calls stay out
   * of the conversation. If it throws or returns no text, the run fails.
   *
   * It gets about `aboveChars` at most, without reasoning and untrusted instructions. A text file arrives as its text,
   * and any other file as a note. In a turn that is too long, texts lose their middle. A run writes no summary if it
   * resumes an interrupt, follows a tool result from the browser, or has already begun a step.
   */
  write: (messages: History["messages"], step: Step) => string | PromiseLike<string>;
}

export interface HandlerOptions<Name = string> extends Omit<ServeOptions<Name>, "signal"> {
  /** For this time after the request has arrived, the handler claims runs and begins steps. */
  workMs: number;
  /**
   * How long running steps then have to finish. The default is 25000. Give your slowest step enough time. The limit of
   * the platform must be 3 s more than the sum of both times.
   */
  withinMs?: number;
  /** The handler responds early when it has had no run for this time. The default is 1000. */
  idleMs?: number;
}

/** Takes the request of a wake webhook, and resolves when the process may be frozen. */
export type WakeHandler = (request: Request) => Promise<Response>;

export interface CheckOptions<Name = string> {
  /** Only runs that were created with this `agent`. By default, only runs without a name. */
  agent?: Name;
  /** Only runs whose id, or the id of whose thread, begins with this text. The default is all runs. */
  prefix?: string;
  /** Only this many runs, the oldest first. The default is all runs. */
  max?: number;
  /** As for `serve`. `write` is not called. Default: none. */
  summarize?: Summarize;
  signal?: AbortSignal;
}

export interface Checked {
  /** The number of runs whose records were compared with the code. */
  checked: number;
  /**
   * The runs that the code cannot continue. `step` is the first recorded step that it does not call, such as
   * `charge#1`.
   */
  diverged: Array<{ runId: string; step: string; message: string }>;
  /**
   * The runs in which steps that share a name can get each other's results. `step` is the first one that the code calls
   * earlier than its record says. It is absent if there are none.
   */
  reordered?: Array<{ runId: string; step: string; message: string }>;
  /** The number of open runs that `agent`, `prefix` and `max` do not select. It is absent if there are none. */
  leftOut?: number;
  /**
   * The number of selected runs with nothing to compare, such as those without a step. It is absent if there are none.
   */
  skipped?: number;
}

export type Source<E extends AgentEvent = AgentEvent> = AsyncIterable<E> | Iterable<E> | ReadableStream<E>;

export interface Outcome {
  /**
   * - `completed`, `waiting` (for a decision of the user), `failed`: the run ended as the source ended, or has timed
   *   out.
   * - `cancelled`: the run ended at somebody's request.
   * - `fenced`: another host has the run.
   * - `ended`: the cluster ended the run.
   * - `released`: this client gave the run up, for example because it sleeps, or because `serve` cannot follow its
   *   records. Another host can continue it. It is also the status if no node has confirmed the end of the run.
   */
  status: "completed" | "waiting" | "failed" | "cancelled" | "fenced" | "ended" | "released";
  /** The number of events in the log. */
  tail: number;
  /** What an agent that uses steps has returned. */
  result?: unknown;
  error?: unknown;
}

export interface Recording {
  readonly runId: string;
  readonly threadId: string;
  readonly epoch: number;
  readonly takenOver: boolean;
  readonly signal: AbortSignal;
  /** Never rejects. */
  readonly done: Promise<Outcome>;
}

export type RunStatus = "running" | "completed" | "waiting" | "cancelled" | "failed" | "lost";

/** A run, as the cluster describes it. Times are in milliseconds since 1970. */
export type RunDetails = {
  runId: string;
  threadId: string;
  status: RunStatus;
  ended: boolean;
  epoch: number;
  /** The number of events in the log. */
  tail: number;
  /** The state `lapsed` means that the lease has expired. */
  lease?: { holder: string; state: "held" | "lapsed" | "released"; leaseMs: number; expiresInMs?: number };
  agent?: string;
  startAt?: number;
  limit?: { key: string; max: number };
  keepWaiting?: boolean;
  priority?: Priority;
  /** Of a run that a schedule has created: its time, in milliseconds since 1970. */
  scheduledAt?: number;
  /** Of an imported run: when it has happened. Statistics and filters use these times. */
  recorded?: { startedAt?: number; durationMs?: number };
  /** Why an open run has no host. `host`: it is ready. `until` is in milliseconds since 1970. */
  wait?: { for: "thread" | "time" | "pause" | "limit" | "message" | "calls" | "caller" | "host"; until?: number };
  timeoutMs?: number;
  /** When the run times out, in milliseconds since 1970 on the clock of the log. */
  timeoutAt?: number;
  /**
   * The run never had its turn: it was cancelled before, its caller ended with another status than `on` has, or
   * `takenBy` has its messages.
   */
  skipped?: boolean;
  /** The run whose `inbox` has taken this one. */
  takenBy?: string;
  /** The run whose `call` or `defer` has created this one. */
  callerRunId?: string;
  /** Of a child from `defer`: how its caller has ended. */
  callerStatus?: EndStatus;
  /** The run that this one continues, and the first run of that chain of retries. */
  retryOf?: string;
  firstRunId?: string;
  createdBy?: Creator;
  /** Of a run with the status `waiting`: how many of its interrupts have no decision. */
  pendingInterrupts?: number;
  /** Of the RUN_FINISHED. */
  result?: unknown;
  /** The fields of `result` that JSON has dropped. The method `result` throws if you read one. */
  resultTypes?: unknown[];
  /** Of the RUN_ERROR. */
  error?: { message?: string; code?: string };
  metadata?: Record<string, any>;
  parentRunId?: string;
  startedAt: number;
  updatedAt: number;
  endedAt?: number;
  takeoverMs: number;
  retainMs?: number;
  grammar: "strict" | "lenient";
  cancelRequested?: boolean;
  /** The run is cancelled, and its host waits for running functions before it ends it. */
  cancelWaits?: boolean;
  /** The statuses with which the end of this open run starts a deferred child. Lists of runs do not have it. */
  endWaits?: string[];
  /** What has requested the end of the run, if no client has. */
  stoppedBy?: "timeout" | "caller" | "expiry";
  /** Of a child from `defer`: its option `on`. */
  deferOn?: EndStatus[];
  /** Of a retry with `force`. */
  forced?: boolean;
  earlierHolders?: Array<{ epoch: number; holder: string }>;
  /** The ids of what has begun and has not ended. */
  open?: { messages: string[]; toolCalls: string[] };
  /** The offset of the RUN_FINISHED or RUN_ERROR. */
  terminalOffset?: number;
  /** Of the RUN_FINISHED. */
  outcome?: unknown;
  usage?: unknown;
  summary?: Summary;
};

/**
 * A run that a program has made or extended, such as a fixture. It needs only the most important fields, and can have
 * others.
 */
export interface RunInfo extends Pick<RunDetails, NeededInRun>, Partial<Omit<RunDetails, NeededInRun>> {
  [member: string]: unknown;
}

type NeededInRun = "runId" | "threadId" | "status" | "ended" | "epoch" | "tail";

/** A thread, as the cluster describes it. */
export interface ThreadDetails extends ThreadInfo {
  messages: Array<{ id: string; role: Message["role"] } & Record<string, any>>;
  runs: Array<RunDetails & RunInfo>;
  activeRun: (RunDetails & RunInfo) | null;
}

/** A thread. A program can also make one, for example as the first state of a frontend. */
export interface ThreadInfo {
  threadId: string;
  messages: LooseMessage[];
  /** How many older messages were left out. */
  messagesOmitted?: number;
  /** The newest runs, the newest first. */
  runs?: RunInfo[];
  /** For `GET /v1/threads/{threadId}`, if there are older runs. */
  nextCursor?: string;
  /** A run of the conversation that was deleted. The messages begin after it. */
  missingRunId?: string;
  activeRun: RunInfo | null;
  /** The runs that wait for the thread, oldest first. Their messages are not yet in `messages`. */
  queued?: Array<RunInfo & { messages: LooseMessage[] }>;
  interrupts: Interrupt[];
  metadata?: Record<string, any>;
  /** Where `GET /v1/threads/{threadId}/events` continues. */
  cursor: string;
  [member: string]: unknown;
}

/** A permission. `read`, `write`, `create` and `delete` name what they apply to. */
export interface Grant {
  may: Array<"read" | "write" | "create" | "delete" | "keys" | "observe" | "backup" | "operate">;
  thread?: string;
  run?: string;
  /** With `run`: the ticket can write until another host takes the run over. */
  epoch?: number;
  stream?: string;
  /** Everything whose id begins with it. It ends with `:` or `/`, or is empty. */
  prefix?: string;
  /** With `create`: the values of each run that the credential creates. A request with another value gets 403. */
  runs?: Pick<AskOptions<string | Agent>, "agent" | "onBusy" | "limit" | "priority" | "metadata">;
}

/** A client of a cluster. */
export declare class Runlog {
  constructor(urls: string | readonly string[], options?: Options);
  /** The name of this process. */
  readonly holder: string;
  /**
   * Writes the events of an agent into a run, each of them once. Resolves when this process has the run. Otherwise it
   * rejects with `lease_held`, `thread_busy`, `run_ended`, `run_exists` or `unreachable`.
   */
  record<E extends AgentEvent>(
    source: Source<E> | Promise<Source<E>> | ((context: RecordContext) => Source<E> | Promise<Source<E>>),
    options?: RecordOptions,
  ): Promise<Recording>;
  /** The same for an agent that uses steps. */
  record(agent: (context: RecordContext) => unknown, options?: RecordOptions): Promise<Recording>;
  /**
   * Creates a run without a host, for example from a frontend. A process that calls `serve` executes it. `input` is an
   * AG-UI RunAgentInput: `{ messages }` is what the user said, and `{ resume }` resumes interrupts of the agent.
   */
  ask<Input extends object, Result>(
    input: NoInfer<Input & ChatInput>,
    options: Declared<AskOptions, Input, Result>,
  ): Promise<{ runId: RunId<Stored<Result>>; threadId: string }>;
  /** The same for an agent with a plain name, or with none. */
  ask(input: Record<string, any>, options?: AskOptions): Promise<{ runId: string; threadId: string }>;
  /**
   * Creates the run that continues a failed or lost one. Finished steps do not run again. Two calls make one run.
   * Rejects with `not_retryable`, for example if the thread has gone on. The `problem` has the `reason`. `force`
   * accepts a run whose work may have been undone: by a step that began after the failure (`later_step`), or by a
   * deferred child (`cleaned_up`). It also passes later runs that have ended without a step, a child, a tool call or a
   * reply. They are in `passedRunIds`: send their messages again.
   *
   * `from` names a top-level step, such as `"model#2"`. That step runs again, too, and so does all that came after it.
   * Nothing is undone.
   *
   * `keptFailures` has the failed steps that may have lost a race, or may have been handled. Only `retryKept` runs them
   * again. By default, `force` and `retryKept` are false, and there is no `from`.
   */
  retry<T = any>(
    runId: RunId<T>,
    options?: { force?: boolean; from?: string; retryKept?: boolean; signal?: AbortSignal },
  ): Promise<{
    runId: RunId<T>;
    threadId: string;
    passedRunIds?: string[];
    keptFailures?: { names: string[]; omitted: number };
  }>;
  /**
   * Claims the runs that were created without a host, and executes them, also if the process that began one has
   * died. Any number of processes can serve. Resolves after `drain`, `close` or `idleMs`, or when the signal aborts.
   * Rejects if the cluster does not accept the credential or an option, or if the credential allows to execute none of
   * these runs.
   */
  serve<Input extends object, Result>(
    agent: (
      context: ServeContext<NoInfer<Stored<Input> & ChatInput>, Message>,
    ) => NoInfer<Result | PromiseLike<Result> | (void extends Result ? unknown : never)>,
    options: Declared<ServeOptions, Input, Result>,
  ): Promise<void>;
  /** The same for an agent with a plain name, or with none, that returns events. */
  serve<E extends AgentEvent>(
    agent: (context: ServeContext) => Source<E> | Promise<Source<E>>,
    options?: ServeOptions,
  ): Promise<void>;
  /** The same for an agent that uses steps. */
  serve(agent: (context: ServeContext) => unknown, options?: ServeOptions): Promise<void>;
  /**
   * Returns the handler of a serverless host, for a subscription to ready runs. The handler checks the webhook's
   * signature, serves for `workMs`, drains its runs, and tells the cluster that it leaves. It can be called again, also
   * while it works.
   *
   * It responds 401 to a wrong or old signature, 409 to a repeated request, and 400 to a subscription for other runs.
   * It responds 503 after `drain`, and if the cluster cannot be used or needs an upgrade. A run fails with
   * `too_many_takeovers` if more than `maxTakeovers` invocations in a row cut its step off.
   */
  handler<Input extends object, Result>(
    agent: (
      context: ServeContext<NoInfer<Stored<Input> & ChatInput>, Message>,
    ) => NoInfer<Result | PromiseLike<Result> | (void extends Result ? unknown : never)>,
    options: Declared<HandlerOptions, Input, Result>,
  ): WakeHandler;
  /** The same for an agent with a plain name, or with none. */
  handler(agent: (context: ServeContext) => unknown, options: HandlerOptions): WakeHandler;
  /**
   * Finds the open runs that new code cannot continue. It calls the agent for each run, up to the end of the run's
   * records. It takes no lease, writes nothing, and calls no function of a step. So it does not see the steps inside
   * other steps. It needs `write`.
   */
  check<Input extends object>(
    agent: (context: ServeContext<NoInfer<Stored<Input> & ChatInput>, Message>) => unknown,
    options: Declared<CheckOptions, Input, any>,
  ): Promise<Checked>;
  /** The same for an agent with a plain name, or with none. */
  check(agent: (context: ServeContext) => unknown, options?: CheckOptions): Promise<Checked>;
  /**
   * Waits for the end of a run, and returns what its agent has returned. Rejects with `result_dropped` if the agent has
   * returned a value to a host without `result: true`, and with `not_completed` if the run has another status than
   * `completed`. The `problem` then has the `run`. With `agent`, it rejects the run of another agent. By default, it
   * takes any run.
   */
  result<Result>(runId: string, options: { agent: Agent<any, Result>; signal?: AbortSignal }): Promise<Stored<Result>>;
  /** The same for an id from `ask`, which has the type of the result if the agent is declared. */
  result<T = any>(runId: RunId<T>, options?: { agent?: string; signal?: AbortSignal }): Promise<T>;
  /**
   * Yields each event after the offset `after` once and in order, through any node. Ends with the run. By default, it
   * begins with the first event, and `live` is true. With `live: false`, it yields all existing events, or throws.
   */
  tail<E extends AgentEvent = AgentEvent & Record<string, any>>(
    runId: string,
    options?: { after?: number; live?: boolean; signal?: AbortSignal },
  ): AsyncGenerator<{ offset: number; event: E }, void, void>;
  /**
   * Yields the events of a conversation after the cursor `after`, one run after the other, through any node. It does
   * not end by itself. `thread` returns a cursor. By default, you get all events.
   */
  follow<E extends AgentEvent = AgentEvent & Record<string, any>>(
    threadId: string,
    options?: { after?: string; signal?: AbortSignal },
  ): AsyncGenerator<{ cursor: string; event: E }, void, void>;
  /**
   * Joins a conversation like an AG-UI client, with the RunAgentInput that it sends: the conversation as a snapshot,
   * and the reply in progress. For the option `fetch` of `HttpAgent`. The default `scope` is `thread`, which includes
   * replaced turns.
   */
  connect(
    input: { threadId: string },
    options?: { scope?: "thread" | "branch"; signal?: AbortSignal | null },
  ): Promise<Response>;
  /**
   * `ask` for a frontend that has the whole conversation as AG-UI messages. The user messages at its end are sent. New
   * ones join the queue. One whose id the conversation has replaces that message and all later ones, and cancels their
   * runs and interrupts. With `shownRunId`, a frontend can also cut its list, or return to an older branch. The results
   * of the frontend's tools are sent, too. An empty thread also gets the earlier messages, except instructions.
   */
  submit<Input extends { messages: ReadonlyArray<{ id: string; role: string }> }>(
    input: Input,
    options: SubmitOptions,
  ): Promise<{ runId: string; threadId: string }>;
  /** The run, or null if there is none with this id. */
  run(runId: string, options?: { signal?: AbortSignal }): Promise<RunDetails | null>;
  /**
   * The messages of a run. With the `scope` `branch` or `thread`, those of earlier runs come first. The default is
   * `run`.
   */
  transcript(
    runId: string,
    options?: { scope?: "run" | "branch" | "thread"; signal?: AbortSignal },
  ): Promise<{ runId: string; offset: number; messages: Message[] } & Record<string, any>>;
  /** A conversation: its messages, the open run, and the interrupts that wait for a decision. */
  thread(threadId: string, options?: { signal?: AbortSignal }): Promise<ThreadDetails>;
  /**
   * The branch of the newest run of a conversation: without the replies that the user has replaced. With `turns`, only
   * so many of the newest user messages, with their replies. If there are older ones, pass `nextCursor` as `before` to
   * get them. By default, you get all turns.
   */
  history(
    threadId: string,
    options?: { turns?: number; before?: string; signal?: AbortSignal },
  ): Promise<History & { nextCursor?: string }>;
  /**
   * One page of the messages that contain all words, in the newest runs first. Words in double quotes must stand
   * together. A page can have a `cursor` although it has no hits. Repeat the call with that cursor until there is none.
   */
  search(words: string, options?: SearchOptions<string | Agent>): Promise<SearchPage>;
  /**
   * Counts runs, tool calls and tokens. Without `since`, it counts the last 24 hours. Children and resumed runs count
   * under the metadata and the agent of the run that has begun their work, unless they have their own.
   */
  stats(options?: StatsOptions<string | Agent>): Promise<Stats>;
  /** Yields threads, the one with the newest activity first. It reads the next page when you need it. */
  threads(options?: ThreadListOptions<string | Agent>): AsyncGenerator<ListedThread, void, void>;
  /** Yields runs, the newest first. */
  runs(options?: RunListOptions<string | Agent>): AsyncGenerator<RunDetails & RunInfo, void, void>;
  /**
   * Yields the interrupts of all threads whose id begins with `prefix`, the newest first. The default status is
   * `pending`. The other filters select everything by default. `threadId` selects one thread, `agent` the interrupts of
   * its runs, and `status` one status.
   */
  interrupts(options?: {
    prefix?: string;
    threadId?: string;
    agent?: string | Agent;
    status?: Interrupt["status"];
    /** Adds `callOutcome` and `resultRunId`, for which the node reads each listed thread. Default: false. */
    outcomes?: boolean;
    signal?: AbortSignal;
  }): AsyncGenerator<ListedInterrupt, void, void>;
  /** With `edits`, it also yields deletions, purges and patches. Default: false. */
  changes(options: ChangesOptions & { edits: boolean }): AsyncGenerator<Change | Edit, void, void>;
  /**
   * Yields the changes of all runs from an offset on. It does not end by itself. The default is the oldest change that
   * the cluster keeps, and `tail` is the next one that happens. Rejects with `changes_gone` after about a day.
   */
  changes(options?: ChangesOptions & { edits?: false }): AsyncGenerator<Change, void, void>;
  /**
   * Keeps your own copy of the runs up to date. It lists the runs, and then follows all their changes. If the cluster
   * lacks the offset, as after a day or a restore, it lists again. Save `next` in one transaction with your rows. It
   * waits for the cluster without limit.
   */
  sync(options?: SyncOptions): AsyncGenerator<SyncItem, void, void>;
  /**
   * Creates or replaces a schedule, so a program can call it at each start. At each time, the cluster creates a run
   * with this input and `keepWaiting`, unless the last one is open. It needs a key with `write` on a prefix of the id.
   */
  schedule<Input extends object>(
    id: string,
    input: NoInfer<Input & ChatInput>,
    options: Declared<ScheduleOptions, Input, any>,
  ): Promise<Schedule>;
  /** The same for an agent with a plain name, or with none. */
  schedule(id: string, input: Record<string, any>, options: ScheduleOptions): Promise<Schedule>;
  /** Yields the schedules in order of their ids. `prefix` selects them by their id, and the default is all. */
  schedules(options?: { prefix?: string; signal?: AbortSignal }): AsyncGenerator<Schedule, void, void>;
  /** Removes a schedule, if it exists. Its runs stay. */
  unschedule(id: string, options?: { signal?: AbortSignal }): Promise<void>;
  /**
   * Merges fields into the metadata of a run, also after its end. `null` removes a field. `retainMs` is how long the
   * run is kept after its end: `Infinity` or -1 is for ever, and `null` leaves it to the cluster's retention. By
   * default, `metadata` and `retainMs` stay as they are.
   */
  patchRun(
    runId: string,
    patch: { metadata?: Record<string, any>; retainMs?: number | null; signal?: AbortSignal },
  ): Promise<RunDetails>;
  /** Merges fields into the `metadata` of a thread, and returns all of it. `null` removes a field. */
  patchThread(
    threadId: string,
    patch: { metadata: Record<string, any> | null; signal?: AbortSignal },
  ): Promise<{ threadId: string; metadata: Record<string, any> }>;
  /**
   * Deletes all runs of a thread. Rejects if one of them is open, unless `cancel` ends them first. `children` also
   * deletes the threads of all descendants. With both, deferred children are dropped: they do not run. If the thread
   * has children, `children` must be `true` or `false`, or the call rejects with `has_children`. After an error, call
   * it again. By default, `cancel` is false, and `children` is not set.
   */
  deleteThread(
    threadId: string,
    options?: { cancel?: boolean; children?: boolean; signal?: AbortSignal },
  ): Promise<void>;
  /**
   * Requests the end of a run, wherever its host is. If the host does not end it within `withinMs`, the cluster does.
   * That time is 10000 by default. A `reason` is stored in the log.
   *
   * A run with a deferred child, a `limit` or a schedule ends only when its running functions have returned. So does a
   * run of an agent with a `concurrency`. Other runs end at once.
   */
  cancel(runId: string, options?: { reason?: string; withinMs?: number; signal?: AbortSignal }): Promise<void>;
  /**
   * A credential with a part of this client's permissions, for a frontend or an untrusted host. It is valid for an
   * hour, or for `expiresInMs`. `sub` names its user in the audit log.
   */
  ticket(grants: Grant[], options?: { expiresInMs?: number; sub?: string; signal?: AbortSignal }): Promise<string>;
  /**
   * Stops this process gracefully, for example on SIGTERM. It claims no more runs, and lets running steps finish. It
   * gives a run up when its agent calls the next step. An agent without steps goes on. After `withinMs` (default 25000)
   * it acts like `close`. If the cluster then does not respond, it resolves 2 s later, and the leases expire.
   *
   * A step that contains a long wait is cut off, unless it has `repeat: false`.
   */
  drain(options?: { withinMs?: number }): Promise<void>;
  /** Gives up all runs of this client, so that other hosts can take them over at once. */
  close(): Promise<void>;
}

/** Returns a client of a cluster. Give it the addresses of all nodes, so that it can use another one when one fails. */
export declare function runlog(urls: string | readonly string[], options?: Options): Runlog;

export {}; // the types without `export` are private
