// The JSON of the HTTP API, as far as the web UI reads it. docs/openapi.yaml describes it completely.
import type { TemplateResult } from "lit-html";
import type { Follower } from "./api/follower.js";

export type Status = "running" | "completed" | "waiting" | "cancelled" | "failed" | "lost";

export interface Run {
  runId: string;
  threadId: string;
  status: Status;
  ended: boolean;
  epoch: number;
  tail: number;
  lease: { holder: string; leaseMs: number; state?: "held" | "lapsed" | "released" } | null;
  earlierHolders?: { epoch: number; holder: string }[];
  startedAt: number;
  updatedAt: number;
  endedAt?: number;
  error?: { message: string; code?: string };
  cancelRequested?: boolean;
  agent?: string;
  limit?: { key: string; max: number };
  keepWaiting?: boolean;
  priority?: string;
  scheduledAt?: number;
  wait?: { for: string; until?: number };
  skipped?: boolean;
  parentRunId?: string;
  takenBy?: string;
  callerRunId?: string;
  deferOn?: string[];
  callerStatus?: string;
  timeoutMs?: number;
  timeoutAt?: number;
  stoppedBy?: string;
  open?: { messages: string[]; toolCalls: string[] };
  metadata?: (Metadata & { import?: { file?: string; digest?: string; durationMs?: number } }) | null;
  summary?: Summary;
  recorded?: { startedAt?: number; durationMs?: number };
  createdBy?: Creator;
  retryOf?: string;
  firstRunId?: string;
  result?: unknown;
  pendingInterrupts?: number;
}

/** A name of agents: its settings, and what it does now. */
export interface Agent {
  agent: string;
  paused?: boolean;
  concurrency?: number;
  keepWaiting?: boolean;
  hosts: number;
  running: number;
  /** The number of runs, by the values of `wait.for`. */
  waiting?: { [reason: string]: number };
  oldestReadyMs: number;
}

export interface Schedule {
  scheduleId: string;
  cron: string;
  zone?: string;
  agent?: string;
  paused: boolean;
  next: number[];
  lastRunId?: string;
  /** The last run is open. Until it ends, the next times get no run. */
  blocked?: boolean;
  /** How many times in a row got no run. */
  skipped?: number;
  /** When the key that has set it expires. */
  expiresAt?: number;
}

export interface SchedulePage {
  schedules: Schedule[];
  nextCursor?: string;
}

export interface Metadata {
  [name: string]: unknown;
}

/** The credential that has created a run. */
export interface Creator {
  key: string;
  sub?: string;
}

/** The credential of the web UI. */
export interface Caller {
  open: boolean;
  key?: string;
  name?: string;
  sub?: string;
  grants?: Grant[];
}

export interface Grant {
  may: string[];
  prefix?: string;
  thread?: string;
  run?: string;
}

export interface StepsResponse {
  steps: Step[];
  stepsOmitted?: number;
  failure?: Failure;
  told?: Record<string, ModelInstructions>;
  returned?: string;
}

/** What a model got beside the conversation. */
export interface ModelInstructions {
  instructions: string;
  tools: string[];
  settings?: Record<string, unknown>;
}

export interface ModelReply {
  text: string;
  calls?: { name: string; arguments: string }[];
}

/** An exception of an agent. */
export interface Failure {
  name?: string;
  message: string;
  stack?: string;
  /** The full name of the step whose error has ended the run. */
  step?: string;
  stepGuessed?: boolean;
}

export interface Step {
  name: string;
  label: string;
  parent?: string;
  toolCallId?: string;
  status: "running" | "waiting" | "finished" | "failed" | "interrupted" | "cancelled" | "cutOff";
  startedAt: number;
  endedAt?: number;
  until?: number;
  offset: number;
  /** The newest ones. */
  attempts: Attempt[];
  attemptsOmitted?: number;
  /** The beginning of the result. */
  result?: string;
  resultBytes?: number;
  error?: string;
  stack?: string;
  usage?: Usage[];
  tokensIncomplete?: boolean;
  /** A key of the `told` of its run. */
  told?: string;
  answer?: ModelReply;
}

export interface Attempt {
  epoch: number;
  host?: string;
  startedAt: number;
  endedAt?: number;
  error?: string;
}

/** The input tokens include the cached ones. */
export interface Tokens {
  inputTokens: number;
  outputTokens: number;
  cachedInputTokens?: number;
}

/** A sum of tokens that says what it lacks. */
export interface TokenSum extends Tokens {
  complete: boolean;
  gaps?: Gap[];
}

/** Something that a sum of tokens or a cost lacks. */
export interface Gap {
  model?: string;
  reason: string;
  detail?: string;
}

/** A run that waits for its turn in a thread. */
export interface Queued extends Run {
  messages?: Message[];
}

/** What a list says about a run or a thread. */
export interface Summary extends Tokens {
  tokensIncomplete?: boolean;
  title?: string;
  toolCalls: number;
  failedToolCalls: number;
}

/** A message that a search has found. */
export interface Hit {
  runId: string;
  threadId: string;
  messageId: string;
  role: string;
  snippet: string;
}

export interface Stats {
  runs: { [status: string]: number };
  /** The part of `runs.running` that has no host, by the values of `wait.for`. */
  waits?: { [reason: string]: number };
  tools: ToolStats[];
  usage: UsageStats[];
  tokens?: Pick<TokenSum, "complete" | "gaps">;
  since: number;
  complete: boolean;
  archivedRuns?: number;
  cost?: Cost;
  intervals?: IntervalStats[];
  groups?: GroupStats[];
}

/** Only a node with prices returns costs. */
export interface Cost {
  usd: number;
  complete: boolean;
  gaps?: Gap[];
}

export interface Percentiles {
  p50Ms?: number;
  p99Ms?: number;
  /** The web UI's own mark for a sum of pages that has lost its percentiles. */
  spansPages?: boolean;
}

export interface Subtotal extends Tokens, Percentiles {
  tokensIncomplete?: boolean;
  runs: { [status: string]: number };
  /** Those of the running runs that have no host. */
  queued?: number;
  toolCalls: number;
  failedToolCalls: number;
  cost?: Cost;
}

export interface IntervalStats extends Subtotal {
  start: number;
  end: number;
}

export interface GroupStats extends Subtotal {
  value?: string;
  exception?: string;
  /** Marks the sum of the groups beyond the limit. */
  rest?: boolean;
  latestAt?: number;
  example?: { runId: string; message: string; step?: string };
  /** The filter for the list of these runs. */
  cause?: string;
  messages?: Ranking;
  steps?: Ranking;
  hiddenRuns?: number;
}

/** The most frequent texts of some runs. Only a sum of pages has `atLeast`. */
export interface Ranking {
  top: { text: string; runs: number; atLeast?: boolean }[];
  otherRuns?: number;
}

export interface ToolStats extends Percentiles {
  name: string;
  calls: number;
  failed: number;
  interrupted: number;
  denied: number;
  /** Marks the sum of the tools beyond the limit. */
  rest?: boolean;
}

export interface Usage extends Tokens {
  provider?: string;
  model?: string;
}

export interface UsageStats extends Usage {
  tokensIncomplete?: boolean;
  cost?: Cost;
  priceKey?: string;
  /** Marks the sum of the models beyond the limit. */
  rest?: boolean;
}

export interface RunUsage {
  own: TokenSum;
  withChildren: TokenSum;
  cost?: { own: Cost; withChildren: Cost };
}

export interface Archive {
  url: string;
  enabled: boolean;
  keepLocalMs: number;
  backupLagMs: number;
  baseAt?: number | null;
  archivedRuns: number;
  waitingRuns: number;
  packs: number;
  bytes: number;
  damagedPacks: number;
  inheritedPacks: number;
  oldestErasureAt?: number | null;
  problem?: string | null;
  problemDetail?: string;
  warnings?: string[];
}

/** A part of a message's content, for example a text or a picture. */
export interface Part {
  type?: string;
  text?: string;
  mimeType?: string;
  url?: string;
  filename?: string;
}

export interface Message {
  id: string;
  role: string;
  name?: string;
  subagentRunId?: string;
  content?: string | Part[] | object | null;
  toolCalls?: { id: string; function: { name: string; arguments: string } }[];
  toolCallId?: string;
  error?: string;
  activityType?: string;
  metadata?: {
    failed?: unknown;
    interrupted?: unknown;
    denied?: unknown;
    tanstack?: { toolResultOutcome?: unknown } | null;
  } | null;
}

/**
 * What the label of a call says. "running" is an open call on which a host works. "closed" is a waiting call whose
 * interrupt has expired or was cancelled.
 */
export type CallStatus = Call["outcome"] | "running" | "closed";

/** A tool call without its result. Its arguments are shortened. */
export interface Call {
  toolCallId: string;
  name: string;
  arguments: string;
  status: "streaming" | "called" | "pending" | "completed" | "interrupted";
  outcome: "succeeded" | "failed" | "waiting" | "denied" | "interrupted" | "open";
  startedOffset: number;
  startedAt: number;
  endedOffset?: number;
  endedAt?: number;
  resultOffset?: number;
  resultAt?: number;
  /** The time between the timestamps of its start and its result. */
  recordedMs?: number;
  /** How long its step has run. */
  tookMs?: number;
  /** Only in the history of a branch or a thread. `resultRunId` is absent if it would equal `runId`. */
  runId?: string;
  resultRunId?: string;
  /** Set by the page, for a call whose other fields are those of one run. */
  newestResultRunId?: string;
  /** Only in `relatedCalls`: the id of the same call in the run's own history. */
  ownCallId?: string;
}

/** A call on the page of a run. It has a `runId` only if an earlier run has made it, and this run has not streamed it. */
export interface ShownCall extends Call {
  shownStatus: CallStatus;
}

/** What the steps need to know of a tool call. A call of an earlier run has no offsets. */
export type NamedCall = Pick<Call, "toolCallId" | "name" | "arguments"> &
  Partial<Pick<Call, "startedOffset" | "resultOffset">>;

export interface OutlineResponse {
  epochs: Epoch[];
  activity: { startedOffset: number; startedAt: number; lastAt: number }[];
  messages: MessageTiming[];
}

/** When an epoch began to write. With waitsFor, its host has released the run at waitOffset to let it wait. */
export interface Epoch {
  epoch: number;
  startedOffset: number;
  startedAt: number;
  holder?: string;
  waitsFor?: string;
  waitOffset?: number;
  waitAt?: number;
}

/** When a message was written. If it is withdrawn, its last event did that. */
export interface MessageTiming {
  messageId: string;
  role: string;
  startedOffset: number;
  startedAt: number;
  lastOffset: number;
  lastAt: number;
  withdrawn?: boolean;
}

export interface Event {
  type: string;
  timestamp?: unknown;
  messageId?: string;
  toolCallId?: string;
  toolCallName?: string;
  stepName?: string;
  name?: string;
  role?: string;
  delta?: unknown;
  content?: unknown;
  value?: { for?: unknown; messages?: unknown } | null;
  message?: string;
  source?: string;
  metadata?: { "runlog.withdrawn"?: unknown } | null;
}

/** An event with its position in the run. */
export interface Record {
  offset: number;
  epoch: number;
  time: number;
  event: Event;
}

export interface Interrupt {
  interruptId: string;
  runId: string;
  status: "pending" | "resolved" | "cancelled" | "expired";
  interrupt: {
    message?: unknown;
    reason?: unknown;
    toolCallId?: unknown;
    expiresAt?: unknown;
    metadata?: Metadata | null;
  };
  response?: unknown;
  byRunId?: string;
  answeredBy?: Creator;
  verdict?: "approved" | "denied" | "mixed" | "cancelled";
  earlierDecisions?: EarlierDecision[];
}

/** A decision after which its interrupt has reopened. */
export interface EarlierDecision extends Pick<Interrupt, "verdict" | "response" | "answeredBy"> {
  runId: string;
  runStatus: "failed" | "lost" | "cancelled";
  begun: boolean;
}

/** An interrupt with what a person needs to decide on it. Only the list of all interrupts has `agent` and `askedAt`. */
export interface InterruptEntry extends Interrupt {
  threadId: string;
  toolCall?: { name: string; arguments?: string };
  agent?: string;
  askedAt?: number;
  callOutcome?: Call["outcome"];
  resultRunId?: string;
}

export interface Thread {
  threadId: string;
  cursor: string;
  metadata?: Metadata | null;
  messages: Message[];
  messagesOmitted?: number;
  runs: Run[];
  activeRun: Run | null;
  queued?: Queued[];
  interrupts: Interrupt[];
}

export interface Change {
  change: string;
  runId: string;
  threadId: string;
  status?: Status;
  epoch: number;
  holder?: string;
  tail: number;
  time: number;
}

/** What a view draws. */
export type Drawn = TemplateResult | typeof import("lit-html").nothing;

/** What a view can do with the frame around it. app.js implements it. */
export interface Frame {
  /** The id in the web UI's address, or "". */
  id: string;
  /** The query of the web UI's address. */
  query: URLSearchParams;
  /** Shows a view. It is drawn now, and each time that draw is called. drawn is called after each drawing. */
  show(title: string, view: () => Drawn, drawn?: () => void): void;
  /** Draws the web UI again. Many calls in one frame cost as much as one. */
  draw(): void;
  /** Keeps the view's data current: calls load at once, unless isLoaded is set, and then again and again. */
  follow(load: () => Promise<unknown>, options: { everyMs: number; isLoaded?: boolean }): Follower;
  /** Repeats a load until it succeeds. The frame shows its errors. */
  untilLoaded<V>(load: () => Promise<V>, signal?: AbortSignal): Promise<V>;
  /** Says that a view which follows no changes loads its data anew. The frame shows the age of that data. */
  startsSnapshot(): void;
  /** Whether the frame warns that the data is out of date. */
  readonly isStale: boolean;
  /** Shows a message for a few seconds. */
  notice(text: string): void;
  /** Shows why the web UI cannot show its data. If the cause is temporary, what is shown stays. */
  fail(error: unknown): void;
}

/** The first names of some steps, and the number of the others. */
export interface StepNames {
  names: string[];
  omitted: number;
}
