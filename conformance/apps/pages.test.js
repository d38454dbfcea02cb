// Each frontend library plays the same moves twice: alone, and with runlog as its guide says. The model must get the same requests.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { runlog } from "../../js/index.js";
import { startCluster } from "../../js/tests/stage.js";
import { applySection, followGuide } from "./guide.js";
import { openSQLite } from "./life/databases.js";
import { withAgUi } from "./pages/ag-ui.js";
import { withRoutes, withTransport } from "./pages/ai-sdk.js";
import { withAssistantUi } from "./pages/assistant-ui.js";
import { differences } from "./pages/differences.js";
import { Model } from "./pages/model.js";
import { User, drawMoves, tour } from "./pages/play.js";
import { withTanStack } from "./pages/tanstack.js";
/** @import { Move } from "./pages/play.js" */
/** @import { Start } from "./pages/types.js" */

const first = Number(process.env.FIRST ?? 1), plays = Number(process.env.PLAYS ?? 2);
const stories = new Map([["a tour of the versions", tour]]);
for (let seed = first; seed < first + plays; seed++) stories.set(`seed ${seed}`, drawMoves(seed));

/** The frontends of each guide. @type {Record<string, Record<string, Start>>} */
const guides = {
  "your-app.md": { "useChat with fromTable": withRoutes("fromTable"), "useChat with fromPage": withRoutes("fromPage"), "assistant-ui": withAssistantUi },
  "ai-sdk.md": { "useChat with chatTransport": withTransport },
  "tanstack-ai.md": { "TanStack AI": withTanStack },
  "chat.md": { "AG-UI": withAgUi },
};

const cluster = await startCluster({ single: true }), { dir, urls: [node] } = cluster, db = openSQLite();
after(() => Promise.all([cluster.stop(), db.stop()]));
for (const option of ["fromTable", "fromPage"]) followGuide("Next.js", "next", join(dir, option));
applySection("assistant-ui", join(dir, "fromPage"));
console.error = () => {}; // hosts and libraries report each failure of the model

const differencesOf = (/** @type {string[]} */ names) => differences.filter(({ only }) => !only || names.some((name) => only.includes(name)));

/** requestsOf returns what the model gets, with runlog and alone. @type {(start: Start, moves: Move[]) => Promise<string[][][]>} */
const requestsOf = (start, moves) => Promise.all([runlog(node), undefined].map(async (log) => {
  const stage = { id: crypto.randomUUID(), model: new Model(), log, node, db, dir }, app = await start(stage);
  try {
    await new User(stage, app, await app.open([])).play([...moves, { action: "send" }]);
    return stage.model.requests;
  } finally {
    await Promise.all([app.close?.(), log?.close()]);
  }
}));

for (const [name, start] of Object.values(guides).flatMap(Object.entries)) {
  describe(name, { concurrency: 6 }, () => {
    const intended = differencesOf([name]);
    const compared = (/** @type {string[]} */ request) => request.filter((message) => !intended.some(({ ignored }) => ignored?.test(message)));

    for (const [title, drawn] of stories) {
      it(`gives the model the same requests with ${title}`, async () => {
        const moves = drawn.filter(({ action }) => !intended.some(({ notDrawn }) => notDrawn?.includes(action)));
        const [logged, alone] = await requestsOf(start, moves), story = moves.map((move) => Object.values(move).join("/")).join(", ");
        for (const [i, request] of alone.entries()) {
          const [got, wanted] = [logged[i] ?? [], request].map(compared);
          assert.deepEqual(got, wanted, `request ${i + 1} of ${story}\nwith runlog: ${got}\nalone: ${wanted}`);
        }
        assert.equal(logged.length, alone.length);
      });
    }

    for (const { when, proof } of intended) {
      if (!proof) continue;
      it(`differs if ${when}`, async () => {
        const [logged, alone] = await requestsOf(start, proof);
        assert.notDeepEqual(logged.at(-1), alone.at(-1));
      });
    }
  });
}

for (const [guide, frontends] of Object.entries(guides)) {
  it(`${guide} names the differences`, () => {
    const file = join(import.meta.dirname, "../../docs/howto", guide), text = readFileSync(file, "utf8");
    const rows = differencesOf(Object.keys(frontends)).map(({ when, result }) => `| ${when} | ${result} |\n`);
    const table = `<!-- differences -->\n| situation | with runlog |\n|---|---|\n${rows.join("")}`, found = /<!-- differences -->\n(\|.*\n)*/;
    if (process.env.UPDATE_DOCS) writeFileSync(file, text.replace(found, table));
    else assert.equal(text.match(found)?.[0], table, "run this test with UPDATE_DOCS=1");
  });
}
