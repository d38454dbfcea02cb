// @ts-check
// Draws the Mermaid blocks of the manual, for the binary. "npm run diagrams" writes the files. A page whose block has
// no drawing fails the tests of gateway/internal/manual.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { launchOptions } from "../browser/chromium.mjs";

const docs = join(import.meta.dirname, "../../docs");
const to = join(import.meta.dirname, "../../gateway/internal/manual/diagrams");

/** The font is that of `.diagram svg` in manual.css. */
const config = {
  theme: "base",
  look: "classic",
  htmlLabels: false,
  fontFamily: "Arial, Helvetica, sans-serif",
  fontSize: 14,
  themeVariables: { fontSize: "14px" },
  flowchart: { nodeSpacing: 24, rankSpacing: 24, padding: 10 },
  sequence: {
    mirrorActors: false,
    width: 100,
    height: 44,
    actorMargin: 12,
    diagramMarginX: 4,
    diagramMarginY: 4,
    boxMargin: 8,
  },
};

/**
 * Runs in the browser. It removes Mermaid's colours, because manual.css has light and dark ones.
 * @param {{id: string, code: string, config: object}} diagram
 */
async function draw({ id, code, config }) {
  const { mermaid } = /** @type {any} */ (globalThis);
  mermaid.initialize(config);
  const { svg } = await mermaid.render(id, code);
  const drawing = new DOMParser().parseFromString(svg, "text/html").body;
  for (const unused of drawing.querySelectorAll("style, symbol, filter, linearGradient")) unused.remove();
  return drawing.innerHTML;
}

const blocks = readdirSync(docs, { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".md"))
  .flatMap((name) =>
    [...readFileSync(join(docs, name), "utf8").matchAll(/^```mermaid\n(.*?)^```$/gms)].map(([, code]) => code),
  );
const browser = await chromium.launch(launchOptions);
try {
  const page = await browser.newPage();
  const drawings = new Map();
  await page.addScriptTag({ path: join(import.meta.dirname, "node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js") });
  for (const code of blocks) {
    const hash = createHash("sha256").update(code).digest("hex").slice(0, 12);
    drawings.set(hash, await page.evaluate(draw, { id: `diagram-${hash}`, code, config }));
  }
  rmSync(to, { recursive: true, force: true });
  mkdirSync(to);
  for (const [hash, svg] of drawings) writeFileSync(join(to, `${hash}.svg`), svg + "\n");
} finally {
  await browser.close();
}
