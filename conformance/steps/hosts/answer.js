// Serves runs with the package at the URL in the first argument. The only step returns the ids of the messages.
const [url, ...nodes] = process.argv.slice(2);
/** @type {typeof import("../../../js/index.js")} */
const { runlog } = await import(url);

await runlog(nodes).serve(({ step, messages }) => step("read", () => messages.map(({ id }) => id)));
