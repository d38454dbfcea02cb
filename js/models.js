// runlog for any library that calls a model with `fetch`. models.d.ts describes these names.
export { bindToRun } from "./src/models/run-binding.js";
export { fetchFor } from "./src/models/durable-fetch.js";
export { historyFor } from "./src/models/history.js";
export { durableTool } from "./src/models/durable-tool.js";
export { leaveCallsOpen } from "./src/models/tools/skipped-call-check.js";
