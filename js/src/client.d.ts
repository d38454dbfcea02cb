import type { RecordContext, Recording, RecordOptions, Runlog } from "../index.js";
import type { Hold } from "./hold.js";
import type { Leases } from "./leases.js";
import type { Level } from "./level.js";
import type { Nodes } from "./nodes.js";
import type { Tenant } from "./tenant.js";

/** A client with the parts that the modules of this package share. */
export interface Client extends Runlog {
  readonly _nodes: Nodes;
  readonly _tenant: Tenant;
  readonly _level: Level;
  /** Calls an agent for a run that this process has. */
  _start(hold: Hold, agent: (context: RecordContext) => unknown, options: RecordOptions): Recording;
  readonly _leases: Leases;
}
