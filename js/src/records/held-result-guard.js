// The runs of level 19 have *guards* around the held results of durable tools (steps/results-awaiting-requests.js):
//
//   { begin: "", dropped: [] }      before the record of a tool that holds its result back
//   { begin: "", dropped: [""] }    after the last held result
//
// These records belong to no step. A host that took them for a step would wait for its agent to call it, and diverge.

/** The name in a guard. No step has it. */
export const guardName = "";
