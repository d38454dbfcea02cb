// The deltas of a step that wait for the same append become one event.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { setImmediate as later } from "node:timers/promises";
import { runlog } from "../index.js";
import { AppendPacer } from "../src/cluster/append-pacing.js";
import { AppendQueue } from "../src/steps/append-queue.js";
import { eventsOf } from "./hosts.js";
import { random, startCluster, until } from "./stage.js";

/** @typedef {import("../index.js").RecordContext} Run */

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

/**
 * Runs an agent, and returns its events.
 * @param {(run: Run) => unknown} agent
 * @param {(body: string) => unknown} [afterAnswer] is called before the host gets a response. If it throws, the
 *   response
 *   is lost
 */
async function recorded(agent, afterAnswer) {
  const log = runlog(cluster.urls, {
    leaseMs: 600_000,
    async fetch(url, init) {
      const answer = await fetch(url, init);
      await afterAnswer?.(String(init?.body));
      return answer;
    },
  });
  const { runId, done } = await log.record(agent);
  assert.equal((await done.finally(() => log.close())).status, "completed");
  return eventsOf(runlog(cluster.urls), runId);
}

/**
 * @param {any[]} events
 * @returns {string[]}
 */
const deltasIn = (events) => events.flatMap(({ delta }) => delta ?? []);

it("sends the first delta at once, joins those that wait, and repeats an append as it was", async () => {
  /** @type {string[]} */
  const bodies = [];
  /** @type {import("../index.js").Step} */
  let speaker;
  let repeated = () => {};
  const events = await recorded(
    (run) =>
      run.step("model", async (step) => {
        (speaker = step).text("first");
        await new Promise((done) => (repeated = () => done(undefined)));
      }),
    (body) => {
      if (!body.includes("first")) return;
      for (const delta of ["\ud83d", "\ude80", '"}\\']) speaker.text(delta);
      if (bodies.push(body) === 1) throw new TypeError("the answer was lost");
      repeated();
    },
  );
  assert.deepEqual(bodies, [bodies[0], bodies[0]]);
  assert.deepEqual(deltasIn(events), ["first", '🚀"}\\🚀"}\\']);
});

it("keeps the order of a step's messages, and of text and other events", async () => {
  const events = await recorded((run) =>
    run.step("model", async (step) => {
      for (const letter of "abCDefG") (letter < "a" ? step.text : step.reasoning)(letter);
      const inner = step.step("inner", () => step.text("I"));
      step.text("H");
      await inner;
    }),
  );
  assert.deepEqual(deltasIn(events), ["ab", "CD", "ef", "GH", "I"]);
  assert.ok(
    events.findIndex(({ delta }) => delta === "I") > events.findIndex(({ event }) => event?.begin?.includes("inner")),
  );
});

it("joins the text of each parallel step", async () => {
  /** @type {import("../index.js").Step[]} */
  const steps = [];
  let spoken = () => {};
  const end = new Promise((done) => (spoken = () => done(undefined)));
  const events = await recorded((run) =>
    Promise.all(
      ["a", "b"].map((name) =>
        run.step(name, (step) => {
          step.text(name);
          if (steps.push(step) < 2) return end;
          for (const digit of "123") for (const each of steps) each.text(digit);
          spoken();
        }),
      ),
    ),
  );
  assert.deepEqual(deltasIn(events), ["a", "b123", "123"]);
});

it("keeps long texts within the limits of proxies, and divides no character", async () => {
  const next = random(56);
  const parts = [`a${"🚀".repeat(60_000)}`, ...Array.from({ length: 3000 }, () => "\x01é🚀".repeat(50 * next()))];
  let largest = 0;
  const events = await recorded(
    (run) =>
      run.step("model", async (step) => {
        for (const part of parts) {
          step.text(part);
          if (next() < 0.002) await later();
        }
      }),
    (body) => (largest = Math.max(largest, Buffer.byteLength(body))),
  );
  const deltas = deltasIn(events);
  assert.equal(deltas.join(""), parts.join(""));
  assert.ok(deltas.length < 30 && deltas.every((delta) => delta.length <= 100_000 && !/\p{Surrogate}/u.test(delta)));
  assert.ok(largest < 1_000_000);
});

it("keeps the events that an agent returns or emits", async () => {
  const message = [
    { type: "TEXT_MESSAGE_START" },
    ...["a", "b"].map((delta) => ({ type: "TEXT_MESSAGE_CONTENT", delta })),
    { type: "TEXT_MESSAGE_END" },
  ].map((event) => ({ ...event, messageId: "m" }));
  assert.deepEqual(deltasIn(await recorded(() => message)), ["a", "b"]);
  assert.deepEqual(deltasIn(await recorded((run) => run.step("emit", (step) => step.emit(...message)))), ["a", "b"]);
});

/**
 * Returns runs that share a pace. Their appends get a response when the test says so.
 * @param {AppendPacer} pace
 */
function paced(pace) {
  /** @type {{ text: string, answer: () => void, fail: (error: Error) => void }[]} */
  const appends = [];
  const appendWhole = (/** @type {string[]} */ events) =>
    new Promise((done, fail) => {
      appends.push({
        text: events.map((event) => JSON.parse(event).delta ?? "|").join(""),
        answer: () => done(undefined),
        fail,
      });
    });
  const run = () => {
    const appendQueue = new AppendQueue(/** @type {any} */ ({ pace, appendWhole }));
    const speaker = {};
    return {
      appendQueue,
      say: (/** @type {string} */ delta) =>
        appendQueue.streamText(speaker, { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta }),
    };
  };
  return { runs: [run(), run(), run()], appends, sent: async () => (await later(), appends.map(({ text }) => text)) };
}

it("lets the runs of a busy host take turns, and their text grow until then", async () => {
  const {
    runs: [a, b, c],
    appends,
    sent,
  } = paced(new AppendPacer(1, 600_000));
  (a.say("a"), b.say("b"), c.say("c"));
  assert.deepEqual(await sent(), ["a"]);
  (a.say("1"), b.say("2"), c.say("3"));
  appends[0].answer();
  assert.deepEqual(await sent(), ["a", "b2"]);
  c.say("4");
  appends[1].fail(new Error("fenced"));
  assert.deepEqual(await sent(), ["a", "b2", "c34"]);
  appends[2].answer();
  assert.deepEqual(await sent(), ["a", "b2", "c34", "1"]);
});

/** @type {Record<string, (appendQueue: AppendQueue) => unknown>} */
const urgent = {
  "a result": (appendQueue) => appendQueue.store(() => ["{}"]),
  "a start record": (appendQueue) => appendQueue.join("{}"),
  "an inbox": (appendQueue) => appendQueue.storeUnchecked(async () => ["{}"]),
  "the end of a run": (appendQueue) => appendQueue.drained(),
};
for (const [what, write] of Object.entries(urgent)) {
  it(`does not let ${what} wait for the text of other runs`, async () => {
    const {
      runs: [a, b, c],
      sent,
    } = paced(new AppendPacer(1, 600_000));
    (a.say("a"), b.say("b"));
    assert.deepEqual(await sent(), ["a"]);
    c.say("c");
    (void write(b.appendQueue), void write(c.appendQueue));
    assert.deepEqual((await sent()).map(([first]) => first).sort(), ["a", "b", "c"]);
  });
}

it("sends the text of other runs while appends have no response", async () => {
  const { runs, sent } = paced(new AppendPacer(1, 1));
  for (const run of runs) run.say("a");
  await until("three appends", async () => (await sent()).length === 3);
});
