// The commands that start the hosts: one for each language, with the present packages and with old ones.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { unpackRelease } from "../../js/tests/releases.js";

/**
 * @typedef {"Go" | "JavaScript" | "Python"} Language
 * @typedef {Language | `old ${Language}` | `level ${number} ${Language}` | "newest Python"} Host
 * @typedef {{ program: string, args: string[], env?: Record<string, string> }} Command
 */

/** @type {Language[]} */
export const allLanguages = ["Go", "JavaScript", "Python"];

/** The last release whose packages did not repeat the order of steps. Their runs must go on. */
const oldPackages = 7;
/** The last release whose hosts work with those packages. */
const oldHosts = 9;

const repository = resolve(import.meta.dirname, "../..");
const hosts = "conformance/steps/hosts";
const cache = join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "runlog/steps");

/**
 * Returns the command of each host. The addresses of the nodes must follow its arguments.
 * @param {string} dir for the Go program
 * @param {Language[]} languages
 * @returns {Record<string, Command>}
 */
export function buildHosts(dir, languages) {
  const old = unpackOld();
  if (languages.includes("Go")) buildGo(repository, `./${hosts}/go`, join(dir, "host"));
  return {
    Go: { program: join(dir, "host"), args: [] },
    "old Go": { program: join(old, "host"), args: [] },
    JavaScript: inJavaScript(repository, "host.js"),
    "old JavaScript": inJavaScript(old, "host.js", pathToFileURL(join(old, "js/index.js")).href),
    ...(languages.includes("Python") && {
      Python: inPython(repository, "host.py"),
      "old Python": inPython(old, "host.py"),
    }),
    ...(languages.includes("Python") && { "newest Python": inPython(repository, "host.py", "newest") }),
  };
}

/**
 * Returns the commands of the hosts of a release.
 * @param {number} release
 * @param {string} dir gets its files
 * @param {Language[]} languages
 * @returns {Record<string, Command>}
 */
export function releasedHosts(release, dir, languages) {
  const files = ["go.mod", "go.sum", "client", "event", "internal", "js", "python/src", hosts];
  unpackRelease(release, dir, ...files);
  if (languages.includes("Go")) buildGo(dir, `./${hosts}/go`, join(dir, "host"));
  return {
    Go: { program: join(dir, "host"), args: [] },
    JavaScript: inJavaScript(dir, "host.js"),
    ...(languages.includes("Python") && { Python: inPython(dir, "host.py") }),
  };
}

/**
 * Returns the command of a host that only serves, with the old package.
 * @param {"JavaScript" | "Python"} language
 */
export function oldAnswerer(language) {
  const old = unpackOld();
  return language === "Python"
    ? inPython(old, "answer.py")
    : inJavaScript(old, "answer.js", pathToFileURL(join(old, "js/index.js")).href);
}

/**
 * Returns the command of hosts/strict.py, with the Python package below a folder.
 * @param {string} root
 * @returns {Command}
 */
export const strictHost = (root) => ({ ...inPython(root, "strict.py"), args: [join(repository, hosts, "strict.py")] });

/**
 * @param {string} root
 * @param {string} main its package
 * @param {string} binary
 */
function buildGo(root, main, binary) {
  execFileSync("go", ["build", "-buildvcs=false", "-o", binary, main], { cwd: root, stdio: "inherit" });
}

/** Returns the folder with the old packages and hosts. They never change, so it is made once. */
function unpackOld() {
  const old = join(cache, `${oldPackages}-${oldHosts}`);
  if (existsSync(old)) return old;
  mkdirSync(cache, { recursive: true });
  const draft = mkdtempSync(`${old}-`);
  try {
    unpackRelease(oldPackages, draft, "go.mod", "go.sum", "client", "event", "internal", "js", "python/src");
    unpackRelease(
      oldHosts,
      draft,
      hosts,
      ...["changed", "reports", "serve", "waits"].map((name) => `:!${hosts}/go/${name}.go`),
    );
    buildGo(draft, `./${hosts}/go`, join(draft, "host"));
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

/** @type {(root: string, file: string, ...args: string[]) => Command} */
const inJavaScript = (root, file, ...args) => ({
  program: process.execPath,
  args: [join(root, hosts, file), ...args],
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
    args: [join(root, hosts, file)],
    env: { ...quickStart, PYTHONPATH: join(root, "python/src") },
  };
}
