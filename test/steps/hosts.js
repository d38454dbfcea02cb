// The commands that start the hosts: one for each language, with the present packages and with those of the last
// release, which are called "old".
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { releasedCommit, unpackRelease } from "../../js/tests/releases.js";

/**
 * @typedef {"Go" | "JavaScript" | "Python"} Language
 * @typedef {Language | `old ${Language}` | "newest Python"} Host
 * @typedef {{ program: string, args: string[], env?: Record<string, string> }} Command
 */

/** @type {Language[]} */
export const allLanguages = ["Go", "JavaScript", "Python"];

const repository = resolve(import.meta.dirname, "../..");
const hostsFolder = "test/steps/hosts";
const cache = join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "runlog/steps");

/**
 * Returns the command of each host. The addresses of the nodes must follow its arguments.
 * @param {string} dir for the Go program
 * @param {Language[]} languages
 * @returns {Record<string, Command>}
 */
export function buildHosts(dir, languages) {
  const old = releaseFolder();
  if (languages.includes("Go")) buildGo(repository, join(dir, "host"));
  return {
    Go: { program: join(dir, "host"), args: [] },
    "old Go": { program: join(old, "host"), args: [] },
    JavaScript: inJavaScript(repository),
    "old JavaScript": inJavaScript(old),
    ...(languages.includes("Python") && {
      Python: inPython(repository, "host.py"),
      "old Python": inPython(old, "host.py"),
    }),
    ...(languages.includes("Python") && { "newest Python": inPython(repository, "host.py", "newest") }),
  };
}

/**
 * Returns the command of hosts/strict.py, with the Python package below a folder.
 * @param {string} root
 * @returns {Command}
 */
export const strictHost = (root) => ({
  ...inPython(root, "strict.py"),
  args: [join(repository, hostsFolder, "strict.py")],
});

/**
 * @param {string} root
 * @param {string} binary
 */
function buildGo(root, binary) {
  execFileSync("go", ["build", "-buildvcs=false", "-o", binary, `./${hostsFolder}/go`], {
    cwd: root,
    stdio: "inherit",
  });
}

/** Returns the folder with the packages and hosts of the last release. They never change, so it is made once. */
export function releaseFolder() {
  const old = join(cache, releasedCommit());
  if (existsSync(old)) return old;
  mkdirSync(cache, { recursive: true });
  const draft = mkdtempSync(`${old}-`);
  try {
    unpackRelease(draft, "go.mod", "go.sum", "client", "event", "internal", "python/src", hostsFolder);
    buildGo(draft, join(draft, "host"));
    renameSync(draft, old);
  } catch (error) {
    rmSync(draft, { recursive: true });
    if (!existsSync(old)) throw error; // another process may have been faster
  }
  return old;
}

/**
 * Much of the suite's time goes into starts. So hosts load no certificates, and Python compiles each module only once.
 */
const quickStart = {
  NODE_EXTRA_CA_CERTS: "",
  SSL_CERT_FILE: "",
  SSL_CERT_DIR: cache,
  PYTHONDONTWRITEBYTECODE: "",
  PYTHONPYCACHEPREFIX: join(cache, "python"),
};

/** @type {(root: string) => Command} */
const inJavaScript = (root) => ({
  program: process.execPath,
  args: [join(root, hostsFolder, "host.js")],
  env: quickStart,
});

/**
 * The interpreter of each environment.
 * @type {Record<string, string>}
 */
const pythons = {};

/**
 * @param {string} root
 * @param {string} file
 * @returns {Command}
 */
function inPython(root, file, environment = "oldest") {
  const command = [environment, "sh", "-c", "command -v python"];
  const python = (pythons[environment] ??= execFileSync(join(repository, "python/check"), command, {
    encoding: "utf8",
  }).trim());
  return {
    program: python,
    args: [join(root, hostsFolder, file)],
    env: { ...quickStart, PYTHONPATH: join(root, "python/src") },
  };
}
