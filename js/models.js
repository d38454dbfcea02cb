// runlog for any library that calls a model with `fetch`. models.d.ts describes these names.
export { createDurableFetch, durableFetch } from "./src/models/fetch.js";
export { historyFor } from "./src/models/history.js";
export { bindToRun } from "./src/models/queues.js";
export { durableTool } from "./src/models/tools.js";
