// The compiler does not report deprecated names, so this test asks TypeScript's language server.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { it } from "node:test";

const deprecatedTag = 2;

/**
 * Yields the messages of the Language Server Protocol.
 * @param {import("node:stream").Readable} stream
 */
async function* messagesOf(stream) {
  let rest = "";
  for await (const chunk of stream.setEncoding("latin1")) {
    rest += chunk;
    for (let header; (header = /^Content-Length: (\d+)\r\n\r\n/.exec(rest));) {
      const end = header[0].length + Number(header[1]);
      if (rest.length < end) break;
      yield JSON.parse(rest.slice(header[0].length, end));
      rest = rest.slice(end);
    }
  }
}

it("editors strike out the old forms, and not their replacements", async (t) => {
  const uri = new URL("deprecated.ts", import.meta.url);
  const text = readFileSync(uri, "utf8");
  const server = spawn(process.execPath, ["node_modules/typescript/bin/tsc", "--lsp", "--stdio"], {
    cwd: import.meta.dirname,
    stdio: ["pipe", "pipe", "ignore"],
  });
  t.after(() => server.stdin.end());
  const send = (/** @type {object} */ message) => {
    const body = JSON.stringify({ jsonrpc: "2.0", ...message });
    server.stdin.write(`Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
  };
  const capabilities = { textDocument: { diagnostic: { tagSupport: { valueSet: [deprecatedTag] } } } };
  send({ id: "start", method: "initialize", params: { processId: null, rootUri: null, capabilities } });
  for await (const { id, result } of messagesOf(server.stdout)) {
    if (id === "start") {
      send({ method: "initialized", params: {} });
      send({
        method: "textDocument/didOpen",
        params: { textDocument: { uri, languageId: "typescript", version: 1, text } },
      });
      send({ id: "check", method: "textDocument/diagnostic", params: { textDocument: { uri } } });
    } else if (id === "check") {
      const lines = text.split("\n");
      const struck = result.items.flatMap((/** @type {any} */ { tags, range }) =>
        tags?.includes(deprecatedTag) ? [lines[range.start.line]] : [],
      );
      return assert.deepEqual(new Set(struck), new Set(lines.filter((line) => line.endsWith("// old"))));
    } else if (id !== undefined) {
      send({ id, result: null });
    }
  }
  assert.fail("the language server has ended");
});
