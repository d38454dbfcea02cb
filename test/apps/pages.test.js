// Each frontend library plays the same moves twice: alone, and with runlog as its guide says. The model must get the
// same requests. pages/differences.js has the intended differences, and UPDATE_DOCS=1 writes them into the manual.
//
//   PLAYS=100 FIRST=1 node --experimental-vm-modules test/apps/pages.test.js
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { runlog } from "../../js/index.js";
import { seedOffset, startCluster } from "../../js/tests/stage.js";
import { portChat } from "./guide.js";
import { openSQLite } from "./life/databases.js";
import { withAgUi } from "./pages/ag-ui.js";
import { withRoutes, withTransport } from "./pages/ai-sdk.js";
import { withAssistantUi } from "./pages/assistant-ui.js";
import { differences } from "./pages/differences.js";
import { copied, shipped } from "./pages/imports.js";
import { Model } from "./pages/model.js";
import { User, drawMoves, lateForms, tour, withFrontendTools } from "./pages/play.js";
import { withTanStack } from "./pages/tanstack.js";
/** @import { Move } from "./pages/play.js" */
/** @import { OldMessage, Stage, Start } from "./pages/types.js" */

/** @typedef {{ moves: Move[], old?: OldMessage[] }} Story */

const first = Number(process.env.FIRST ?? seedOffset + 1);
const plays = Number(process.env.PLAYS ?? 2);
/** @type {OldMessage[]} */
const oldChat = [
  { id: "greeting", role: "assistant", content: "Welcome" },
  { id: "order", role: "user", content: "Order 4711" },
  { id: "noted", role: "assistant", content: "Noted" },
];
/** @type {Record<string, Story>} */
const stories = {
  "a tour of the versions": { moves: tour },
  "late outputs": { moves: lateForms },
  "a late output with a message on an older branch": {
    moves: [
      { action: "send", end: "open form" },
      { action: "regenerate" },
      { action: "older version" },
      { action: "late output with a message" },
    ],
  },
  "a greeting": {
    old: oldChat.slice(0, 1),
    moves: [{ action: "send" }, { action: "regenerate" }, { action: "reload" }],
  },
  "an old chat": {
    old: oldChat,
    moves: [{ action: "send" }, { action: "reload" }, { action: "send" }, { action: "edit" }],
  },
};
for (const end of /** @type {const} */ (["failure", "late failure", "early stop"])) {
  stories[`a late output after the ${end} of a reply`] = {
    moves: [
      { action: "send", end: "open form" },
      { action: "send", end },
      { action: "late output" },
      { action: "reload" },
    ],
  };
}
for (let seed = first; seed < first + plays; seed++) stories[`seed ${seed}`] = { moves: drawMoves(seed) };

/** @type {Record<string, Start>} */
const frontends = {
  "useChat with fromTable": withRoutes("fromTable"),
  "useChat with fromPage": withRoutes("fromPage"),
  "assistant-ui": withAssistantUi,
  "useChat with chatTransport": withTransport,
  "TanStack AI": withTanStack(shipped),
  "AG-UI": withAgUi(shipped),
};

const cluster = await startCluster({ single: true });
const {
  dir,
  urls: [node],
} = cluster;
const db = openSQLite();
after(() => Promise.all([cluster.stop(), db.stop()]));
portChat(join(dir, "fromTable"), { keepsTable: true });
portChat(join(dir, "fromPage"), { keepsTable: false });
console.error = () => {}; // hosts and libraries report each failure of the model

/**
 * Returns the stages after a story, with runlog and alone.
 * @type {(start: Start, story: Story) => Promise<Stage[]>}
 */
const play = (start, { moves, old }) =>
  Promise.all(
    [runlog(node), undefined].map(async (log) => {
      const stage = { id: crypto.randomUUID(), model: new Model(), posted: [], log, node, db, dir };
      const app = await start(stage);
      try {
        await new User(stage, app, await (old ? app.openOld(old) : app.open([]))).play([...moves, { action: "send" }]);
        return stage;
      } finally {
        await Promise.all([app.close?.(), log?.close()]);
      }
    }),
  );

/**
 * Returns what the model gets, with runlog and alone.
 * @type {(start: Start, story: Story) => Promise<string[][][]>}
 */
const requestsOf = async (start, story) => (await play(start, story)).map(({ model }) => model.requests);

/**
 * Returns the `run.input` of each run, oldest first.
 * @param {string} threadId
 * @returns {Promise<any[]>}
 */
async function inputsOf(threadId) {
  const log = runlog(node);
  const { runs } = await log.thread(threadId);
  return Promise.all(
    runs.toReversed().map(async ({ runId }) => (await Array.fromAsync(log.tail(runId)))[0].event.input),
  );
}

for (const [name, start] of Object.entries(frontends)) {
  describe(name, { concurrency: 6 }, () => {
    const intended = differences.filter(({ only }) => !only || only.includes(name));
    const compared = (/** @type {string[]} */ request) =>
      request.filter(
        (message, i) =>
          !intended.some(
            ({ ignored, ignoredResult }) => ignored?.test(message) || ignoredResult?.test(message + request[i + 1]),
          ),
      );

    for (const [title, { moves: drawn, old }] of Object.entries(stories)) {
      it(`gives the model the same requests with ${title}`, async () => {
        /** @type {Move[]} */
        const moves = [];
        for (const move of drawn) {
          const differs = intended.some(
            ({ notDrawn, causedBy }) => notDrawn?.includes(move.action) || causedBy?.(move, moves),
          );
          if (!differs) moves.push(move);
        }
        const [logged, alone] = await requestsOf(start, { moves, old });
        const story = moves.map((move) => Object.values(move).join("/")).join(", ");
        for (const [i, request] of alone.entries()) {
          const [got, wanted] = [logged[i] ?? [], request].map(compared);
          assert.deepEqual(got, wanted, `request ${i + 1} of ${story}\nwith runlog: ${got}\nalone: ${wanted}`);
        }
        assert.equal(logged.length, alone.length);
      });
    }

    it("gives the host the results of its tools, and each field of a request that the table does not name", async () => {
      const [logged, alone] = await play(start, { moves: withFrontendTools });
      const inputs = await inputsOf(logged.id);
      assert.deepEqual(logged.model.requests, alone.model.requests);
      assert.equal(inputs.length, alone.posted.length);
      const skipped = ["id", "threadId", "messages", ...intended.flatMap(({ fields = [] }) => fields)];
      for (const [i, input] of inputs.entries()) {
        for (const [field, value] of Object.entries(alone.posted[i])) {
          if (!skipped.includes(field))
            assert.deepEqual({ [field]: input[field] ?? input.forwardedProps?.[field] }, { [field]: value });
        }
      }
    });

    for (const { when, proof } of intended) {
      if (!proof) continue;
      it(`differs if ${when}`, async () => {
        const [logged, alone] = await requestsOf(start, { moves: proof });
        assert.notDeepEqual(logged.at(-1), alone.at(-1));
      });
    }
  });
}

for (const [file, start] of Object.entries({
  "connection.ts": withTanStack(copied),
  "thread-agent.mjs": withAgUi(copied),
})) {
  it(`an earlier copy of ${file} still works`, async () => {
    const [logged, alone] = await requestsOf(start, {
      moves: [...tour, { action: "send", end: "stop" }, { action: "send", end: "reload" }],
    });
    assert.deepEqual(logged, alone);
  });
}

it("the reference names the common differences", () => {
  const file = join(import.meta.dirname, "../../docs/reference/adapters.md");
  const text = readFileSync(file, "utf8");
  const rows = differences
    .filter(({ isCommon }) => isCommon)
    .map(
      ({ when, result, only = ["all"] }) =>
        `| ${when} | ${result} | ${only.join(", ").replace(/useChat with (\w+)/g, "`$1`")} |\n`,
    );
  const table = `<!-- differences -->\n| situation | with runlog | frontends |\n|---|---|---|\n${rows.join("")}`;
  const found = /<!-- differences -->\n(\|.*\n)*/;
  if (process.env.UPDATE_DOCS) writeFileSync(file, text.replace(found, table));
  else assert.equal(text.match(found)?.[0], table, "run this test with UPDATE_DOCS=1");
});
