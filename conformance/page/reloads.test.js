// @ts-check
// When the web UI loads its data again. These tests need no cluster and no browser, and their time is virtual.
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

// The part of a browser that the modules use. lit-html calls createTreeWalker when it is imported.
const document = Object.assign(new EventTarget(), { hidden: false, createTreeWalker() {} });
Object.assign(globalThis, { document, sessionStorage: { getItem: () => null } });
const { throttled } = await import("../../ui/api/change-feed.js");
const { LatestRequest } = await import("../../ui/api/latest-request.js");
const { LiveState } = await import("../../ui/run/live-state.js");

beforeEach(() => mock.timers.enable({ apis: ["setTimeout"] }));
afterEach(() => mock.reset());

/**
 * Lets virtual time pass.
 * @param {number} ms
 */
async function elapse(ms) {
  for (let passed = 0; passed < ms; passed += 50) {
    mock.timers.tick(50);
    await new Promise(setImmediate);
  }
}

/** Returns the state of a run without events, and the errors that it has reported. */
function liveState() {
  /** @type {unknown[]} */
  const errors = [];
  /** @type {any} */
  const frame = { draw() {}, live() {}, fail: (/** @type {unknown} */ error) => errors.push(error) };
  /** @type {any} */
  const outline = { tail: 0, epochs: [], add: () => outline.tail++, waitAt() {} };
  return { live: new LiveState(frame, "r", /** @type {any} */ ({ offset: 0 }), outline, 1), errors };
}

test("reloads during a request share one more request", async () => {
  let stored = "old";
  const load = mock.fn(async () => stored);
  const request = new LatestRequest(load, () => {}, assert.ifError);
  request.want("key");
  stored = "new";
  request.reload();
  request.reload();
  await elapse(1000);
  assert.deepEqual([request.want("key"), load.mock.callCount()], ["new", 2]);
});

test("a run gets the messages that are wanted during a request", async () => {
  const { live } = liveState();
  mock.method(globalThis, "fetch", async (/** @type {string} */ path) => {
    const count = Number(path.match(/messages=(\d+)/)?.[1] ?? 0);
    if (count === 1) {
      live.maxMessages = 3;
      live.refresh();
    }
    return Response.json({ messages: Array(count).fill({}) });
  });
  live.refresh();
  await elapse(1000);
  assert.equal(live.moment.messages.length, 3);
});

for (const [status, requests, errorCount] of [
  [410, 1, 1],
  [503, 5, 0],
]) {
  test(`a live run repeats a failed request only if that can help: status ${status}`, async () => {
    const { live, errors } = liveState();
    let sent = 0;
    mock.method(globalThis, "fetch", async (/** @type {string} */ path) => {
      if (path.includes("/events")) return new Response('data: {"offset":0,"event":{"type":"RUN_FINISHED"}}\n\n');
      if (path.includes("/transcript")) sent++;
      return Response.json({}, { status });
    });
    await live.follow(() => {});
    await elapse(5000);
    assert.deepEqual([sent, errors.length], [requests, errorCount]);
  });
}

test("the reloads of a hidden tab share one load when it is visible again", async () => {
  const hide = (/** @type {boolean} */ hidden) =>
    Object.assign(document, { hidden }).dispatchEvent(new Event("visibilitychange"));
  const load = mock.fn(async () => {});
  const reload = throttled(load, assert.ifError);
  reload();
  hide(true);
  await elapse(1000);
  reload();
  await elapse(1000);
  const whileHidden = load.mock.callCount();
  hide(false);
  await elapse(1000);
  assert.deepEqual([whileHidden, load.mock.callCount()], [0, 1]);
});
