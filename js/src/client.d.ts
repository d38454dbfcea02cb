import type { Runlog } from "../index.js";
import type { Leases } from "./leases.js";
import type { Level } from "./level.js";
import type { Nodes } from "./nodes.js";
import type { Tenant } from "./tenant.js";

/** A client with the parts that the modules of this package share. */
export interface Client extends Runlog {
  readonly _nodes: Nodes;
  readonly _tenant: Tenant;
  readonly _level: Level;
  /** `record` with the ids of the cluster. */
  _record: Runlog["record"];
  readonly _leases: Leases;
}
