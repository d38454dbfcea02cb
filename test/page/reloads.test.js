// @ts-check
// When the web UI loads its data again. These tests need no cluster and no browser, and their time is virtual.
import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";

// The part of a browser that the modules use. lit-html calls createTreeWalker when it is imported.
const document = Object.assign(new EventTarget(), { hidden: false, createTreeWalker() {} });
Object.assign(globalThis, { document, sessionStorage: { getItem: () => null } });
const { Follower } = await import("../../gateway/ui/api/follower.js");
const { Problem } = await import("../../gateway/ui/api/request.js");
const { follow } = await import("../../gateway/ui/api/stream.js");
const { LatestRequest } = await import("../../gateway/ui/api/latest-request.js");
const { LiveState } = await import("../../gateway/ui/run/live-state.js");

beforeEach(() => mock.timers.enable({ apis: ["setTimeout", "Date"] }));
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
  const frame = { draw() {}, fail: (/** @type {unknown} */ error) => errors.push(error) };
  /** @type {any} */
  const outline = { tail: 0, epochs: [], add: () => outline.tail++, waitAt() {} };
  return { live: new LiveState(frame, "r", /** @type {any} */ ({ offset: 0 }), outline, 1), errors };
}

test("reloads during a request share one more request", async () => {
  let stored = "old";
  const load = mock.fn(async () => stored);
  const request = new LatestRequest({ untilLoaded: (attempt) => attempt(), fail: assert.ifError }, load);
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
  const follower = new Follower(load, { everyMs: 500, isLoaded: true }, () => {});
  follower.wake();
  hide(true);
  await elapse(5000);
  follower.wake();
  await elapse(1000);
  const whileHidden = [load.mock.callCount(), follower.isCurrent];
  hide(false);
  await elapse(100);
  assert.deepEqual([...whileHidden, load.mock.callCount(), follower.isCurrent], [0, false, 1, true]);
  follower.stop();
});

test("a follower is not current while its load hangs, and waits for that load", async () => {
  const load = mock.fn(() => new Promise((done) => setTimeout(done, 20_000)));
  const follower = new Follower(load, { everyMs: 1000, isLoaded: true }, () => {});
  await elapse(10_000);
  const whileLoading = follower.isCurrent;
  await elapse(11_500);
  assert.deepEqual([whileLoading, follower.isCurrent, load.mock.callCount()], [false, true, 1]);
  follower.stop();
});

for (const [status, recovers] of /** @type {const} */ ([
  [503, true],
  [404, true],
  [403, false],
])) {
  test(`a follower repeats its first load only if that can help: status ${status}`, async () => {
    const load = mock.fn(async () => {});
    load.mock.mockImplementationOnce(() => Promise.reject(new Problem(status, null)));
    const follower = new Follower(load, { everyMs: 60_000 }, () => {});
    await elapse(1000);
    assert.deepEqual([follower.isCurrent, load.mock.callCount()], [recovers, recovers ? 2 : 1]);
    follower.stop();
  });
}

test("a stream that goes silent is opened again", async () => {
  let opened = 0;
  mock.method(globalThis, "fetch", async (/** @type {string} */ _, /** @type {RequestInit} */ { signal }) => {
    if (++opened > 1) return new Response("data: 1\n\n");
    return new Response(new ReadableStream({ start: (body) => signal?.addEventListener("abort", () => body.error()) }));
  });
  const ended = follow(
    () => "/events",
    () => true,
  );
  await elapse(15_000); // the time between two heartbeats
  const beforeTimeout = opened;
  await elapse(6000);
  await ended;
  assert.deepEqual([beforeTimeout, opened], [1, 2]);
});

test("a run whose events do not arrive is an error of its next load", async () => {
  const { live } = liveState();
  live.expect(3);
  await elapse(1000);
  live.expect(4);
  await elapse(5000);
  assert.throws(() => live.expect(4), /have not arrived/);
  live.moment.offset = 4;
  live.expect(4);
});
