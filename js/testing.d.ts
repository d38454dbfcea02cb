import type { ListedInterrupt, Runlog, ServeContext, Summarize } from "./index.js";

export interface TestCluster {
  /** A client of the cluster. It ignores a mocked `fetch`. */
  readonly log: Runlog;
  readonly url: string;
  /**
   * Moves the time of the cluster on, by at most 400 days. First it waits until the hosts have stored the waits that
   * they have begun. Then sleeps, delays between attempts, `startAt`, schedules, timeouts of runs and calls, and the
   * expiry of interrupts become due. Leases, windows, the `timeoutMs` of steps and `Date.now()` do not move. If a step
   * still runs after ten seconds, it jumps with a warning.
   */
  skip(ms: number): Promise<void>;
  /** Closes `log`, ends the node, and deletes its data. */
  stop(): Promise<void>;
}

/**
 * Starts one real node with a free port and temporary data. It ends with this process at the latest. The program comes
 * from `RUNLOG_BINARY`, from an installed package of a release, or from the PATH. It rejects under fake timers that
 * stand still.
 */
export declare function testCluster(): Promise<TestCluster>;

/**
 * Reports an effect, such as a payment. Calls with the same name and key count once, as at a service with idempotency
 * keys. Each call without a key counts.
 */
export type Effect = (name: string, key?: string | number) => void;

/** It can also be the function of a declared agent, with its type of input. */
export type Agent = (run: ServeContext<any>) => unknown;

/** An interrupt of the agent or of a child, with the fields of its AG-UI interrupt. */
export interface Question extends ListedInterrupt {
  id: string;
  reason: string;
  message?: string;
  toolCallId?: string;
}

export interface CrashTestOptions {
  /**
   * What the run must reach without a crash. After decisions, the last run counts. Without it, an agent that always
   * fails in the same way passes the test.
   */
  status?: "completed" | "waiting" | "failed" | "cancelled";
  /** As for `ask`. */
  input?: object;
  /** The metadata of the run, and of the runs that get its decisions. */
  metadata?: Record<string, any>;
  /** Returns the payload of the decision on an interrupt. Without it, an interrupted run ends as `waiting`. */
  answer?: (interrupt: Question) => unknown;
  /** The agents of children, by their names. A function is called for each host, and lets them report effects. */
  agents?: Record<string, Agent> | ((effect: Effect) => Record<string, Agent>);
  /**
   * Treats the agent and its children as declared agents: after a decision, `run.input` keeps the fields of the first
   * input.
   */
  declared?: boolean;
  /** As for `serve`. To test summaries, give `input` enough messages. */
  summarize?: Summarize;
  /** How many runs are tested at the same time. Set it to 1 if they share something, such as a database. Default: 8. */
  concurrency?: number;
  /** How long one run may work, without its sleeps. Default: 30000. */
  timeoutMs?: number;
}

/**
 * Runs an agent twice without a crash, and then once for each point at which a host can die: before, inside the text
 * of, and after the function of each step, after its result is stored, during each wait, and before the end of the run.
 * A new host with a new agent from `create` continues. Sleeps are skipped. The agent needs a scripted model.
 *
 * Rejects with the first point after which the status, the result, the transcript or the effects differ. If the crash
 * interrupts a step with `repeat: false`, the run only has to end without repeating an effect. It also rejects if
 * parallel steps with one name have no fixed order. `points` is the number of crashes.
 */
export declare function crashTest(
  create: (effect: Effect) => Agent | Promise<Agent>,
  options?: CrashTestOptions,
): Promise<{ points: number }>;
