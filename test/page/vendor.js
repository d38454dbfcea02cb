// @ts-check
// Copies the libraries of the web UI from npm to gateway/ui/libraries, with their licences. package.json names their versions.
// "npm run vendor" writes the files. A test compares them, so a changed version or a changed file is noticed.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const from = join(import.meta.dirname, "node_modules");
const to = join(import.meta.dirname, "../../gateway/ui/libraries");

/** The files of the libraries: the name in gateway/ui/libraries, and the name in node_modules. */
const files = Object.entries({
  "lit-html/LICENSE": "lit-html/LICENSE",
  "lit-html/lit-html.js": "lit-html/lit-html.js",
  "lit-html/directive.js": "lit-html/directive.js",
  "lit-html/directive-helpers.js": "lit-html/directive-helpers.js",
  "lit-html/directives/repeat.js": "lit-html/directives/repeat.js",
  "lit-html/directives/unsafe-html.js": "lit-html/directives/unsafe-html.js",
  "marked/LICENSE": "marked/LICENSE",
  "marked/marked.js": "marked/lib/marked.esm.js",
  "dompurify/LICENSE": "dompurify/LICENSE",
  "dompurify/dompurify.js": "dompurify/dist/purify.es.mjs",
  "ansi_up/LICENSE": "ansi_up/LICENSE",
  "ansi_up/ansi_up.js": "ansi_up/ansi_up.js",
  "eventsource-parser/LICENSE": "eventsource-parser/LICENSE",
  "eventsource-parser/eventsource-parser.js": "eventsource-parser/dist/parse.js",
  "eventsource-parser/errors.js": "eventsource-parser/dist/errors.js",
  "highlight.js/LICENSE": "highlight.js/LICENSE",
  "highlight.js/highlight.js": "highlight.js/es/highlight.min.js",
  "highlight.js/nginx.js": "highlight.js/es/languages/nginx.min.js",
});

/** The modules that the web UI imports. A declaration beside each of them takes its types from npm. */
const modules = Object.entries({
  "lit-html/lit-html": 'export * from "lit-html";',
  "lit-html/directives/repeat": 'export * from "lit-html/directives/repeat.js";',
  "lit-html/directives/unsafe-html": 'export * from "lit-html/directives/unsafe-html.js";',
  "marked/marked": 'export * from "marked";',
  "dompurify/dompurify": 'export { default } from "dompurify";',
  "ansi_up/ansi_up": 'export * from "ansi_up";',
  "eventsource-parser/eventsource-parser": 'export { createParser } from "eventsource-parser";',
  "highlight.js/highlight": "declare const hljs: any; export default hljs;", // its build for browsers has no types
  "highlight.js/nginx": "declare const nginx: unknown; export default nginx;",
});

/**
 * Returns each file as the web UI needs it. The node does not serve source maps, so their addresses are removed.
 * @returns {{path: string, content: string}[]}
 */
export function libraries() {
  return [
    ...files.map(([name, source]) => ({
      path: join(to, name),
      content: readFileSync(join(from, source), "utf8").replace(/\n\/\/# sourceMappingURL=.*\s*$/, "\n"),
    })),
    ...modules.map(([name, content]) => ({ path: join(to, name + ".d.ts"), content: content + "\n" })),
  ];
}

if (import.meta.filename === process.argv[1]) {
  for (const { path, content } of libraries()) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content);
  }
}
