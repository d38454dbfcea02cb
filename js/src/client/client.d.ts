import type { Agent, CallOptions, DeferOptions, Recording, RecordOptions, Runlog, Step, StepOptions, StepRunner } from "../../index.js";
import type { Level } from "../cluster/level.js";
import type { Nodes } from "../cluster/nodes.js";
import type { Tenant } from "../cluster/tenant.js";
import type { Hold } from "../holding/hold.js";
import type { Leases } from "../holding/leases.js";
import type { Steps } from "../steps/steps.js";

/** A StepRunner without the overloads that only compute types. */
export interface Runner extends Omit<StepRunner, "step" | "tool" | "call" | "defer"> {
  step(name: string, fn: (step: Step) => unknown, options?: StepOptions): Promise<any>;
  tool(callId: string, fn: (step: Step) => unknown, options?: StepOptions): Promise<any>;
  call(name: string, input?: object, options?: CallOptions<string | Agent>): Promise<any>;
  defer(name: string, input?: object, options?: DeferOptions<string | Agent>): Promise<void>;
}

/** A client with the parts that the modules of this package share. */
export interface Client extends Runlog {
  readonly _nodes: Nodes;
  readonly _tenant: Tenant;
  readonly _level: Level;
  /** Calls an agent for a run that this process has. `more` returns further members of its context. */
  _start(hold: Hold, agent: (context: any) => unknown, options: RecordOptions, more?: (steps: Steps) => Promise<object>): Recording;
  readonly _leases: Leases;
}
