#!/usr/bin/env node
"use strict";
const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { isatty } = require("node:tty");
const { binaryPath } = require("./index.js");

/** @param {Error} error */
function fail(error) {
  console.error(`runlog: ${error.message}`);
  process.exit(1);
}

/**
 * Acts as if the binary were this process. It is for runtimes that cannot replace themselves.
 * @param {string} binary
 * @param {string[]} args
 */
function runAsChild(binary, args) {
  const child = spawn(binary, args, { stdio: "inherit" });
  child.on("error", fail).on("exit", (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));
  // A terminal sends Ctrl-C to the child, too, and a second signal would end it without cleaning up.
  process.on("SIGINT", () => [0, 1, 2].some(isatty) || child.kill("SIGINT"));
  for (const signal of ["SIGTERM", "SIGHUP"]) process.on(signal, () => child.kill(signal));
  const parent = process.ppid;
  // The node ends with its parent.
  if (args.includes("--temporary")) setInterval(() => process.ppid === parent || process.exit(), 100);
}

try {
  const binary = binaryPath();
  const args = process.argv.slice(2);
  if (process.execve) process.execve(binary, [binary, ...args], process.env);
  else runAsChild(binary, args);
} catch (error) {
  fail(error);
}
