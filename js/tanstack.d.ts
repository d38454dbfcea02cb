import type { AgentEvent, LoopOptions, Options, RecordContext, Runlog, Step } from "./index.js";
import type { PageClient } from "./page.js";

// This package uses no types of TanStack's packages, so that it fits several versions of them.
type Any = any;

/** The options of `chat`. `invoke` sets `runId`, `threadId` and `stream`. */
export interface InvokeOptions extends LoopOptions {
  adapter: object;
  /** The default is the history of the run. */
  messages?: readonly Any[];
  /**
   * The names of tools that must not run again if their host was lost in them. The model then reads that they were
   * interrupted.
   */
  noRepeat?: readonly string[];
  /** These two do not work with steps. */
  outputSchema?: never;
  subagents?: never;
  [option: string]: unknown;
}

/**
 * Runs TanStack's `chat` with steps: each call of the model and of a tool is one. If the host dies, the next one
 * continues, and no finished call runs again. The context of a tool has its `step`. Resolves with the text of the
 * model.
 *
 * Readers get what `chat` yields, after your middleware. Its custom events near a crash can be lost or repeated. They
 * get a tool's result after `onAfterToolCall`. With `onChunk` or `onToolPhaseComplete`, they get it after all tools of
 * the reply, so a Stop during a tool withholds the results of the finished ones.
 *
 * A reply that reaches the limit of tokens completes the run with the `finishReason` `length`, and a refusal with
 * `content-filter`. A reopened interrupt asks again about all tools of its turn.
 */
export declare function invoke(
  run: RecordContext,
  chat: (options: Any) => unknown,
  options: InvokeOptions,
): Promise<string>;

/**
 * Returns a text adapter whose model calls count for the run. A tool that calls `chat` passes the `step` of its
 * context. Without a step, as outside `invoke`, it returns the adapter as it is.
 */
export declare function counted<Adapter extends object>(step: Step | undefined, adapter: Adapter): Adapter;

/**
 * Yields the events of a run for a connection of TanStack's client. This client does not know withdrawn messages, so it
 * gets a MESSAGES_SNAPSHOT without them. It also gets failed tools in its own form.
 */
export declare function tailChunks<E extends AgentEvent = AgentEvent & Record<string, any>>(
  log: PageClient,
  runId: string,
  options?: { signal?: AbortSignal },
): AsyncGenerator<E, void, void>;

/**
 * Returns the messages of a history for `chat` and `modelMessagesToUIMessages`, with failed tools in TanStack's form.
 * The `system` and `developer` messages that a ticket without `write` has sent are left out, unless you allow them.
 */
export declare function toChatMessages(
  messages: Array<Record<string, any>>,
  options?: { allowUntrustedInstructions?: boolean },
): Any[];

export interface RunlogPersistence {
  readonly log: Runlog;
  /** For `withPersistence`. `runs` is also for `withSandbox` and `sandboxRunDriver`. */
  readonly stores: {
    /**
     * A thread can have 16 MB. If its last run was stopped or lost, `loadThread` adds what the log has of it, until you
     * save the thread again. Arguments that were cut off become `{"incomplete":"…"}`.
     */
    readonly messages: {
      loadThread(threadId: string): Promise<Any[]>;
      saveThread(threadId: string, messages: Any[]): Promise<void>;
    };
    /**
     * A record is in the run's metadata, which can have 64 KiB. The process that creates it has the run. If that
     * process dies, the cluster ends the run after `takeoverMs`. The end of the run in the log determines the record's
     * status.
     */
    readonly runs: {
      createOrResume(input: {
        runId: string;
        threadId: string;
        startedAt: number;
        status?: Any;
        [field: string]: Any;
      }): Promise<Any>;
      update(runId: string, fields: { [field: string]: Any }): Promise<void>;
      get(runId: string): Promise<Any>;
      listByThread(threadId: string): Promise<Any[]>;
      listByParentRun(parentRunId: string): Promise<Any[]>;
      listReclaimable(options: { now: number; ttlMs: number }): Promise<Any[]>;
      findActiveRun(threadId: string): Promise<Any>;
    };
    readonly interrupts: {
      create(record: {
        interruptId: string;
        runId: string;
        threadId: string;
        requestedAt: number;
        payload: Record<string, unknown>;
      }): Promise<void>;
      resolve(interruptId: string, response?: unknown): Promise<void>;
      cancel(interruptId: string): Promise<void>;
      get(interruptId: string): Promise<Any>;
      list(threadId: string): Promise<Any[]>;
      listPending(threadId: string): Promise<Any[]>;
      listByRun(runId: string): Promise<Any[]>;
      listPendingByRun(runId: string): Promise<Any[]>;
    };
    /**
     * `delete` removes the earlier versions of a value only if the key may `delete`. Otherwise they stay in the
     * cluster.
     */
    readonly metadata: {
      get(namespace: string, key: string): Promise<unknown>;
      set(namespace: string, key: string, value: unknown): Promise<void>;
      delete(namespace: string, key: string): Promise<void>;
    };
  };
  /**
   * For `withLocks` and `sandboxRunDriver`. The lock of a run is its lease. `fenceQuietMs` can be 0, because the old
   * host cannot write after a takeover.
   */
  readonly locks: { withLock<T>(key: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> };
  /**
   * The log of a run, for the transports. `attach: true` is for `withSandbox` of a host that takes the run over: the
   * engine then sees the whole run, and the log gets only what it lacks.
   */
  durability(
    run: string | Request,
    options?: { attach?: boolean; offset?: string },
  ): {
    resumeFrom(): string | null;
    append(chunks: Any[]): Promise<string[]>;
    read(offset: string, signal?: AbortSignal): AsyncIterable<{ offset: string; chunk: Any }>;
    snapshot(): Promise<Array<{ offset: string; chunk: Any }>>;
    close(): Promise<void>;
  };
  /** Gives up all runs of this client. */
  close(): Promise<void>;
}

/**
 * Returns the stores, locks and run logs of TanStack AI, kept in runlog. With access control, give `access` and
 * `tenant`. `prefix` begins the names of what the stores keep beside the runs. `runlog erase` deletes the messages and
 * interrupts of a user's threads. Metadata names no thread, so it stays unless `tenant` or `prefix` names the user.
 */
export declare function runlogPersistence(
  urls: string | readonly string[] | Runlog,
  options?: Options & { prefix?: string },
): RunlogPersistence;
