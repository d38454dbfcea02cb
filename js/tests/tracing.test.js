// The ids of spans, and the header. test/traces has the tests with OpenTelemetry itself.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { after, it } from "node:test";
import { Spans, traceHeader } from "../src/platform/tracing.js";

const traceId = "0af7651916cd43dd8448eb211c80319c";
const run = { metadata: { "runlog.traceparent": `00-${traceId}-b7ad6b7169203331-01` } };

/**
 * @param {unknown} [span]
 * @returns {object} a context that has only a span
 */
const contextOf = (span) => ({
  getValue: () => span,
  setValue: (/** @type {symbol} */ _, /** @type {unknown} */ value) => contextOf(value),
});
const storage = new AsyncLocalStorage();
const api = Symbol.for("opentelemetry.js.api.1");
Reflect.set(globalThis, api, {
  context: { active: () => storage.getStore() ?? contextOf(), with: storage.run.bind(storage) },
});
after(() => Reflect.deleteProperty(globalThis, api));

it("an attempt has the id that the cluster computes", () => {
  const spans = new Spans({ runId: "r", epoch: 2 });
  const headers = spans.around(() => [1, 2, 3].map(() => spans.inAttempt("ä#1", () => traceHeader({}))))(run);
  assert.deepEqual(headers[2], { traceparent: `00-${traceId}-0637aa7391a84a71-01` });
});

it("a generator stays in the span of its run, and the program's own header wins", async () => {
  const events = new Spans({ runId: "r", epoch: 1 }).around(async function* () {
    yield [traceHeader({})?.traceparent.slice(3, 35), traceHeader({ Traceparent: "own" })];
  })(run);
  assert.deepEqual((await events.next()).value, [traceId, undefined]);
});

it("a run that the cluster does not export leaves the context alone", () => {
  const spans = new Spans({ runId: "r", epoch: 1 });
  assert.equal(spans.around(() => spans.inAttempt("a#1", () => traceHeader({})))({ metadata: {} }), undefined);
});
