// What a frontend imports, with the libraries of this suite.
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { install } from "../../../js/tests/installed.js";

const { dir, load } = install(join(import.meta.dirname, ".."));
cpSync(join(import.meta.dirname, "earlier"), dir, { recursive: true });
writeFileSync(join(dir, "package.json"), '{ "type": "module" }');

export const shipped = { ...(await load("page")), ...(await load("ag-ui")), ...(await load("tanstack-page")) };
/** Earlier guides told users to copy these files. Such copies must keep working, so never change them. */
export const copied = {
  ...shipped,
  ...(await import(join(dir, "thread-agent.mjs"))),
  ...(await import(join(dir, "connection.ts"))),
};
