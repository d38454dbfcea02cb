// runlog for AG-UI's client. It needs the package @ag-ui/client. ag-ui.d.ts describes this name.
export { ThreadAgent } from "./src/ag-ui/thread-agent.js";
