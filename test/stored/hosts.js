// Builds and starts the programs in the folder "hosts".
import { execFileSync, spawn } from "node:child_process";
import { join } from "node:path";
import { kill } from "../../js/tests/stage.js";

/**
 * Prepares the hosts with the packages of a source tree. The tree must have this suite, with its libraries.
 * @param {string} root of the tree
 * @param {string} dir gets the programs in Go
 * @param {string} python the folder of an environment
 */
export function prepareHosts(root, dir, python) {
  const packages = ["./test/stored/hosts/go", "./test/host/agent"];
  execFileSync("go", ["build", "-C", root, "-buildvcs=false", "-trimpath", "-o", dir, ...packages]);
  const hosts = join(root, "test/stored/hosts");
  const commands = [
    [process.execPath, join(hosts, "host.js")],
    [join(python, "bin/python"), join(hosts, "host.py")],
    [join(dir, "go")],
  ];
  const env = { ...process.env, PYTHONPATH: join(root, "python/src") };
  return {
    /** The program of a scripted agent for `runlog host`. */
    codingAgent: join(dir, "agent"),
    /**
     * Starts a host for each language.
     * @param {string} node its URL
     * @param {string} services their URL
     */
    start(node, services) {
      const processes = commands.map(([program, ...args]) => {
        const host = spawn(program, [...args, node, services], { env, stdio: ["ignore", "ignore", "pipe"] });
        let log = "";
        host.stderr.setEncoding("utf8").on("data", (text) => (log += text));
        return host.once("exit", (code) => code === null || console.error(`A host has ended:\n${log}`));
      });
      return { kill: () => Promise.all(processes.map((host) => kill(host))) };
    },
  };
}

/** Returns the folder of the environment with today's Python libraries. */
export const newestPython = () =>
  execFileSync(join(import.meta.dirname, "../../python/environment"), ["newest"], { encoding: "utf8" }).trim();
