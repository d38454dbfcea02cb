import assert from "node:assert/strict";
import { it } from "node:test";
import { Clock } from "../src/lease/clock.js";

const hourMs = 3_600_000;
const start = 1_800_000_000_000;

/**
 * Replaces the clocks of the process.
 * @param {import("node:test").TestContext} t
 */
function machine(t) {
  const time = { wall: start, monotonic: 0 };
  t.mock.method(Date, "now", () => time.wall);
  t.mock.method(performance, "now", () => time.monotonic);
  return time;
}

it("setting the host's clock moves neither the run's clock nor the time that is left until a date", (t) => {
  const time = machine(t);
  const clock = new Clock();
  Object.assign(time, { wall: start + hourMs + 500, monotonic: 500 });
  assert.deepEqual([clock.now(), clock.fromWall(time.wall + 7000)], [start + 500, start + 7500]);
});

it("a host whose clock is ahead ends the wait of another host at the same time of the log", (t) => {
  const time = machine(t);
  const first = new Clock({ now: start + 50, leaps: 0 }, 10);
  const until = first.after(7000);
  time.wall += hourMs;
  const second = new Clock({ now: start + 50, leaps: 0 });
  assert.equal(second.toLog(second.fromRecord(until, first.stamp)), first.toLog(until) + 10);
});

it("a host that was paused during the response to its claim ends no wait early", (t) => {
  machine(t);
  const paused = new Clock({ now: start - 4000, leaps: 0 }, 4000);
  const next = new Clock({ now: start, leaps: 0 });
  assert.equal(next.fromRecord(start + 7000, paused.stamp), start + 7000);
});

it("a jump of the log's time ends no wait", (t) => {
  machine(t);
  const first = new Clock({ now: start, leaps: 0 });
  const second = new Clock({ now: start + hourMs, leaps: hourMs });
  assert.equal(second.fromRecord(start + 7000, first.stamp), start + 7000);
});

it("the end of an interrupt moves only if the nodes are ahead", (t) => {
  machine(t);
  const ends = [start - hourMs, start + 1000, start + hourMs].map((clock) =>
    new Clock({ now: start + 5 * hourMs, clock }).expiry("2027-01-01T00:00:00.000Z"),
  );
  assert.deepEqual(ends, ["2027-01-01T00:00:00.000Z", "2027-01-01T00:00:00.000Z", "2027-01-01T01:00:00.000Z"]);
});
