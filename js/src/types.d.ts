// The types that many modules use. `Usage` is the type in step records, not the public one.
import type {
  Agent,
  CallOptions,
  DeferOptions,
  Recording,
  RecordOptions,
  Runlog,
  Step,
  StepOptions,
  StepRunner,
} from "../index.js";
import type { Nodes } from "./cluster/nodes.js";
import type { Tenant } from "./cluster/tenant.js";
import type { HeldRun } from "./lease/held-run.js";
import type { Leases } from "./lease/leases.js";
import type { Execution } from "./steps/execution.js";

export type * from "../index.js";
export type { HeldRun, Nodes, Execution, Tenant };
export type { Branch, Position, Thread } from "./cluster/thread-and-branch-reads.js";
export type { Init } from "./cluster/nodes.js";
export type { Kind, Metadata } from "./events.js";
export type { Clock } from "./lease/clock.js";
export type { Format, Piece } from "./models/api-format.js";
export type { ModelRequest } from "./models/request-recognition.js";
export type { Journal } from "./records/journal.js";
export type { Note } from "./records/terminal-event.js";
export type { Usage } from "./usage/entries.js";
export type { Finished } from "./records/step-record.js";
export type { Attempt } from "./steps/attempt.js";
export type { AppendQueue } from "./steps/append-queue.js";
export type { StepCall } from "./steps/step-call.js";
export type { Scope } from "./steps/scope.js";

export type Json = Record<string, any>;
export type Timer = ReturnType<typeof setTimeout>;

/** An agent, or its name. */
export type AgentOrName = string | Agent;

/** A StepRunner without the overloads that only compute types. */
export interface PlainRunner extends Omit<StepRunner, "step" | "tool" | "call" | "defer"> {
  step(name: string, fn: (step: Step) => unknown, options?: StepOptions): Promise<any>;
  tool(callId: string, fn: (step: Step) => unknown, options?: StepOptions): Promise<any>;
  call(name: string, input?: object, options?: CallOptions<AgentOrName>): Promise<any>;
  defer(name: string, input?: object, options?: DeferOptions<AgentOrName>): Promise<void>;
}

/** A client with the parts that the modules of this package share. */
export interface Client extends Runlog {
  readonly _nodes: Nodes;
  readonly _tenant: Tenant;
  /**
   * Calls an agent for a run whose lease this process holds. `moreContext` returns further properties of its context.
   */
  _start(
    heldRun: HeldRun,
    agent: (context: any) => unknown,
    options: RecordOptions,
    moreContext?: (execution: Execution) => Promise<object>,
  ): Recording;
  readonly _leases: Leases;
}
