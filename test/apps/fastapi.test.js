// The guide's FastAPI chat, with uvicorn.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { after, before, test } from "node:test";
import { kill, until } from "../../js/tests/stage.js";
import { applySection, commandWith } from "./guide.js";
import { startStage } from "./stage.js";

const python = join(import.meta.dirname, "../../python");
const PATH = execFileSync(join(python, "check"), ["newest", "printenv", "PATH"], { encoding: "utf8" }).trim();
const stage = await startStage({ PATH, PYTHONPATH: join(python, "src") });
const serve = () => stage.serve(commandWith("your-app.md", "uvicorn main:app"));
/** @type {Awaited<ReturnType<typeof serve>>} */
let server;

before(async () => {
  cpSync(join(import.meta.dirname, "fastapi"), stage.dir, { recursive: true });
  applySection("your-app.md", "FastAPI", stage.dir);
  stage.db.exec("CREATE TABLE messages (chat TEXT, id TEXT, text TEXT, PRIMARY KEY (chat, id))");
  server = await serve();
});
after(() => stage.stop());

const headers = { cookie: "user=ana", "content-type": "application/json" };
const rowsOf = (/** @type {string} */ chat) =>
  stage.db
    .prepare("SELECT text FROM messages WHERE chat = ? ORDER BY rowid")
    .all(chat)
    .map(({ text }) => text);

/**
 * Returns the model's response when the frontend has its first word.
 * @param {string} chat
 * @param {string} text
 */
async function begin(chat, text) {
  const { body } = await fetch(`${stage.url}/chats/${chat}`, {
    method: "POST",
    headers,
    body: JSON.stringify({ id: "m1", text }),
  });
  let received = "";
  body
    ?.pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write: (more) => void (received += more) }))
    .catch(() => {}); // each test ends the server
  const model = await stage.call(`/model/${text}`);
  model.write("Take");
  await until("the first word", () => received.includes("Take"));
  return model;
}

/**
 * Returns the reply as a frontend builds it.
 * @param {string} chat
 */
async function resume(chat, onHeartbeat = () => {}) {
  const { body } = await fetch(`${stage.url}/chats/${chat}/stream`, { headers });
  let text = "";
  for await (const line of createInterface(Readable.from(body?.pipeThrough(new TextDecoderStream()) ?? []))) {
    if (line === ":") onHeartbeat();
    if (!line.startsWith("data: ")) continue;
    const { clear, delta } = JSON.parse(line.slice("data: ".length));
    text = clear ? "" : text + delta;
  }
  return text;
}

test("after a kill, the silent stream has a heartbeat, and a new reply replaces the half one", async () => {
  assert.equal(await resume("ana-1"), "");
  await begin("ana-1", "Porto");
  await kill(server);
  server = await serve();
  let heartbeats = 0;
  const answer = resume("ana-1", () => heartbeats++);
  await until("a heartbeat", () => heartbeats);
  (await stage.call("/model/Porto", 2)).end("Book the Old Mill.");
  assert.deepEqual([await answer, rowsOf("ana-1")], ["Book the Old Mill.", ["Porto", "Book the Old Mill."]]);
  assert.equal((await fetch(`${stage.url}/chats/ana-1/stream`)).status, 403);
});

test("a deploy lets the model finish", async () => {
  const model = await begin("ana-2", "Faro");
  const gone = kill(server, "SIGTERM");
  await until("the drain", () => server.output.includes("Waiting for application shutdown"));
  model.end(" the Sea View.");
  await gone;
  server = await serve();
  assert.deepEqual([await resume("ana-2"), rowsOf("ana-2")], ["Take the Sea View.", ["Faro", "Take the Sea View."]]);
});
