// Random lives of a chat in the guide's app. This is a plain script, because node:test tracks each promise, which slows
// lives down.
//
// A life uses the host, routes and SQL of docs/howto/your-app.md, with SQLite or Postgres. The frontend is the SDK's
// `Chat`. The model is strict and has a small context, so the host also gets `summarize` and `prepareStep`.
//
// A user sends, stops, reloads, edits, regenerates, approves, denies, runs a tool of the frontend, and opens tabs. The
// model fails, saves come late, clocks differ, runs are purged, and some turns take the old route. Servers are drained,
// killed, or cut off from runlog. All servers share one process, so a kill only cuts their connections. When all has
// settled, these laws hold:
//
//   - A reloaded tab, the table and the next prompt have the same texts and results in the same order. A summary
//     counts as the messages that it replaces. Failed replies, and calls that never ran, do not count.
//   - The next message gets a reply.
//   - No tool with a stored result has run again.
//   - After the deletion, the chat has no rows, messages or runs.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "../../js/index.js";
import { seedOffset, startCluster } from "../../js/tests/stage.js";
import { portChat } from "./guide.js";
import { openSQLite, startPostgres } from "./life/databases.js";
import { Life } from "./life/life.js";

const first = Number(process.env.FIRST ?? seedOffset + 1);
const lives = Number(process.env.LIVES ?? 6);
const livesAtOnce = 12;
const databases = [openSQLite(), await startPostgres()];
const cluster = await startCluster({ single: true });
const [node] = cluster.urls;
const log = runlog(node);
const app = join(cluster.dir, "app");
portChat(app, { keepsTable: true });
console.error = () => {}; // hosts report each failure of the model

let next = first;
let passed = 0;

/** @param {number} seed */
async function play(seed) {
  const db = databases[seed % databases.length];
  const life = new Life(seed, log, { app, node, db });
  try {
    await Promise.race([life.play(), sleep(300_000).then(() => Promise.reject(new Error("the life hangs")))]);
    passed++;
  } catch (error) {
    console.log(`\nmake lives FIRST=${seed} LIVES=1 fails with ${db.name}: ${life.story.join(", ")}\n`, error);
  }
}

await Promise.all(
  Array.from({ length: livesAtOnce }, async () => {
    while (next < first + lives) await play(next++);
  }),
);
await log.close();
await Promise.all([cluster, ...databases].map((one) => one.stop()));
console.log(`${passed} of ${lives} lives have kept the laws`);
process.exit(passed === lives ? 0 : 1);
