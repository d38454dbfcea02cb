// A host of level 18 takes a tool's record as proof that its call has a result. So it must not continue a run while a
// result is held back (steps/results-awaiting-requests.js). It diverges at the start record of a step that its agent
// never calls, unless the last `dropped` of the agent's scope lists that step. No other record there has that field.
//
// The step has the empty name, because nodes and the hosts of other languages ignore such a record.
import { stepRecord } from "../events.js";

/** The name of that step. */
export const guardName = "";

/** Goes into the append of a tool's record that holds its result back. */
export const guardRecord = () => stepRecord({ begin: guardName, dropped: [] });

/** Goes into the append of the last held result. */
export const guardEndRecord = () => stepRecord({ begin: guardName, dropped: [guardName] });
