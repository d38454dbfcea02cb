// Starts Sentry with its default integrations, for `node --import`. It sends nothing.
// SENTRY_STARTS is `before` or `after` the package's hooks. SENTRY_WITHOUT names an integration to remove.
import process from "node:process";
import * as Sentry from "@sentry/node";

if (process.env.SENTRY_STARTS === "after") {
  await import("../../js/index.js");
  const { containUnhandledErrors } = await import("../../js/src/runtime/unhandled-errors.js");
  containUnhandledErrors({ runId: "first", steps: { deref: () => undefined } }); // as the first run of a client does
}

Sentry.init({
  dsn: "http://key@127.0.0.1/1",
  tracesSampleRate: 1,
  transport: (options) => Sentry.createTransport(options, async () => ({})),
  integrations: (defaults) => defaults.filter(({ name }) => name !== process.env.SENTRY_WITHOUT),
});
