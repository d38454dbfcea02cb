// runlog for the frontend of TanStack AI. Unlike tanstack.js, it needs the package @tanstack/ai. tanstack-page.d.ts
// describes this name.
export { runlogConnection } from "./src/tanstack/use-chat-connection.js";
