// runlog for any library that calls a model with `fetch`. models.d.ts describes these names.
export { bindToRun } from "./src/models/binding.js";
export { createDurableFetch, durableFetch, fetchFor } from "./src/models/fetch.js";
export { historyFor } from "./src/models/history.js";
export { durableTool } from "./src/models/tools.js";
