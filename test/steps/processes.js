// The processes of hosts, and their jobs. A job is the work of one host on one run.
//
// The test and a process exchange lines of JSON. The test sends an Assignment with the number of its `job`,
// `{ job, release: true }`, or `{ id, word }` as the response to a message with an `id`. The process sends Messages.
//
// `{ job, serve }` makes the process serve with a new client, and `{ job, drain: { withinMs } }` drains that client.
// The process says `draining` when no new step can start, and `done` when it serves no more. A run that it claims has
// its own `job` and its `program` in `input.forwardedProps`. If `versions` there has the `version` of the host, the
// host performs that program instead.
//
// Starting a process costs more than a job. So jobs share processes, and one SIGKILL ends all jobs of a process.
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import { kill } from "../../js/tests/stage.js";

/**
 * @import { Command, Host } from "./hosts.js"
 * @typedef {{ runId: string, program: import("./program.js").Program, leaseMs: number, maxTakeovers: number }}
 *   Assignment
 * @typedef {{ agent?: string, prefix: string, concurrency: number, leaseMs: number, maxTakeovers: number, version?:
 *   string, result?: boolean, declared?: boolean,
 *   summarize?: { aboveChars: number, keepChars?: number } }} Service
 *
 * @typedef {"pass" | "fail" | "hold"} Verdict what happens at a gate
 *
 * @typedef {object} Message
 * @property {"called" | "began" | "gate" | "stopped" | "got" | "chose" | "note" | "history" | "draining" | "done"} kind
 * @property {string} label of the instruction
 * @property {number} id began, gate: the host waits for a response. stopped: it waits no more
 * @property {number} epoch called: the agent was called
 * @property {string} [callerStatus] called
 * @property {string} key began: the function of a step was called
 * @property {number} attempt began
 * @property {string} word began: what the test has responded
 * @property {unknown} [value] got: a step has returned. A text of more than 100,000 characters is replaced by
 *   `{ bytes }`
 * @property {string} [error] got, done
 * @property {boolean} [interrupted] got
 * @property {string} [code] got: of the error
 * @property {string} [runId] got: of the child that has not completed
 * @property {{ name: string, message: string, code?: string, status?: number }} [cause] got
 * @property {boolean} [refusal] got: whether the usual test of the language finds a `Refusal` in the error
 * @property {number} at got: the clock of the host after a sleep
 * @property {number} branch chose: of a race or of `changed`
 * @property {any[]} messages history
 * @property {string} status done
 */

/** How long a test waits for the next message. */
const patienceMs = 120_000;

/** What the test knows of the work of one host on one run. */
export class Job {
  /** @type {Message[]} */
  messages = [];
  /**
   * The gates at which the host waits.
   * @type {Map<string, Message>}
   */
  held = new Map();
  /**
   * The process that has reached each gate. Another one can have claimed the run since then.
   * @type {Map<string, HostProcess>}
   */
  #askers = new Map();
  #changes = new EventEmitter().setMaxListeners(0);
  /** @type {(label: string) => Verdict} */
  #verdictOf = () => "hold";
  #nextWord;

  /**
   * @param {number} number
   * @param {HostProcess | undefined} process it is not known before a host has claimed the run
   * @param {(label: string) => string} nextWord
   */
  constructor(number, process, nextWord) {
    this.number = number;
    this.process = /** @type {HostProcess} */ (process);
    this.#nextWord = nextWord;
  }

  /** The name of its host. */
  get host() {
    return /** @type {string | undefined} */ (this.process?.host);
  }

  /** It is not known if the agent was not called. */
  get epoch() {
    return this.all("called")[0]?.epoch;
  }

  /** @param {Message} message */
  receive(message) {
    this.messages.push(message);
    if (message.kind === "began")
      this.process.send({ id: message.id, word: (message.word = this.#nextWord(message.label)) });
    if (message.kind === "gate") {
      this.held.set(message.label, message);
      this.#askers.set(message.label, this.process);
      this.#judge(message.label);
    }
    if (message.kind === "stopped" && this.held.get(message.label)?.id === message.id) this.held.delete(message.label);
    this.#changes.emit("message");
  }

  /**
   * @param {Message["kind"]} kind
   * @param {string} [label]
   */
  all(kind, label) {
    return this.messages.filter((message) => message.kind === kind && (label === undefined || message.label === label));
  }

  /**
   * Waits for a condition. It fails if the job ends before.
   * @template T
   * @param {string} what
   * @param {() => T} is
   * @returns {Promise<NonNullable<T>>}
   */
  async until(what, is) {
    for (let silent = false; ;) {
      const value = is();
      if (value) return value;
      if (silent || this.all("done").length > 0) throw new Error(`${this.host ?? "a host"} did not get to ${what}`);
      silent = await once(this.#changes, "message", { signal: AbortSignal.timeout(patienceMs) }).then(
        () => false,
        () => true,
      );
    }
  }

  /**
   * @param {Message["kind"]} kind
   * @param {string} [label]
   */
  message(kind, label) {
    return this.until(`${kind} ${label ?? ""}`, () => this.all(kind, label)[0]);
  }

  /** @param {string} label of a gate at which the host waits */
  open(label, word = "pass") {
    this.#askers.get(label)?.send({ id: this.held.get(label)?.id, word });
    this.held.delete(label);
  }

  /**
   * Opens one gate, and waits until the agent has the result of that step.
   * @param {string} label
   */
  async pass(label) {
    await this.message("gate", label);
    this.open(label);
    if (this.all("began", label).length > 0) await this.message("got", label);
  }

  /**
   * Makes the function of a step throw at its gate.
   * @param {string} label
   */
  async fail(label) {
    await this.until(`gate ${label}`, () => this.held.has(label));
    this.open(label, "fail");
  }

  /**
   * Opens the gates from now on.
   * @param {string[]} except
   */
  openAll(...except) {
    return this.decide((label) => (except.includes(label) ? "hold" : "pass"));
  }

  /**
   * Asks a function about each gate from now on.
   * @param {(label: string) => Verdict} verdictOf
   */
  decide(verdictOf) {
    this.#verdictOf = verdictOf;
    for (const label of [...this.held.keys()]) this.#judge(label);
    return this;
  }

  /** @param {string} label */
  #judge(label) {
    const verdict = this.#verdictOf(label);
    if (verdict !== "hold") this.open(label, verdict);
  }

  release() {
    this.process.send({ job: this.number, release: true });
  }

  /** @param {number} withinMs */
  drain(withinMs) {
    this.process.send({ job: this.number, drain: { withinMs } });
  }
}

/** What the host of an earlier release has told the test that has recorded its run. */
export class StoredJob extends Job {
  #host;

  /**
   * @param {string} host
   * @param {Message[]} messages
   */
  constructor(host, messages) {
    super(0, undefined, String);
    this.#host = host;
    this.messages = messages;
  }

  /** @override */
  get host() {
    return this.#host;
  }
}

/** One process of a host. */
class HostProcess {
  /** @type {Map<number, Job>} */
  jobs = new Map();
  /**
   * The jobs that are not ready for the kill.
   * @type {Set<Job>}
   */
  living = new Set();
  /** What the process has written to its standard error. */
  log = "";

  /**
   * @param {Host} host
   * @param {Command} command
   * @param {string[]} urls
   * @param {Map<number, Job>} claimable
   */
  constructor(host, { program, args, env }, urls, claimable) {
    this.host = host;
    this.child = spawn(program, [...args, ...urls], { stdio: "pipe", env: { ...process.env, ...env } });
    this.child.stdin.on("error", () => {}); // a response can cross the kill
    this.child.stderr.setEncoding("utf8").on("data", (text) => (this.log += text));
    createInterface(this.child.stdout).on("line", (line) => {
      const { job, ...message } = JSON.parse(line);
      const claimed = claimable.get(job);
      if (claimed) claimed.process = this;
      (claimed ?? this.jobs.get(job))?.receive(message);
    });
    this.closed = once(this.child, "close");
    /**
     * It rejects if the process ends by itself.
     * @type {Promise<never>}
     */
    this.crash = new Promise(
      (_, reject) =>
        void this.closed.then(([code, signal]) => {
          if (!this.child.killed || signal !== "SIGKILL")
            reject(new Error(`the process of ${host} has ended with ${code ?? signal}:\n${this.log.slice(-4000)}`));
        }),
    );
    this.crash.catch(() => {});
  }

  /** @param {object} message */
  send(message) {
    this.child.stdin.write(`${JSON.stringify(message)}\n`);
  }

  /**
   * Resolves when the process is dead. That happens when all its jobs have asked for it.
   * @param {Job} job
   */
  kill(job) {
    this.living.delete(job);
    if (this.living.size === 0) this.child.kill("SIGKILL");
    return this.closed;
  }
}

/**
 * Fate says which process a job gets. `lives`: one that is never killed. `dies`: one that is killed soon. `alone`: its
 * own. `cut`: as `dies`, and it reaches the cluster through a Cutter.
 * @typedef {"lives" | "dies" | "alone" | "cut"} Fate
 */

/** Starts the processes of hosts when jobs need them. */
export class Processes {
  #commands;
  #urls;
  #cutter;
  /** @type {HostProcess[]} */
  #all = [];
  /**
   * The processes that take jobs, by host and fate.
   * @type {Map<string, HostProcess>}
   */
  #taking = new Map();
  /**
   * The jobs of the runs that any process may claim.
   * @type {Map<number, Job>}
   */
  #claimable = new Map();
  #jobs = 0;

  /**
   * @param {Record<string, Command>} commands
   * @param {string[]} urls
   * @param {string} [cutter] its address
   */
  constructor(commands, urls, cutter = "") {
    this.#cutter = cutter;
    this.#commands = commands;
    this.#urls = urls;
  }

  /**
   * @param {Host} host
   * @param {Fate} fate
   * @param {Assignment | { serve: Service }} assignment
   * @param {(label: string) => string} nextWord
   */
  assign(host, fate, assignment, nextWord) {
    let process = this.#taking.get(`${host} ${fate}`);
    if (
      !process ||
      process.child.killed ||
      (process.child.exitCode ?? process.child.signalCode) !== null ||
      fate === "alone"
    ) {
      process = new HostProcess(
        host,
        this.#commands[host],
        fate === "cut" ? [this.#cutter] : this.#urls,
        this.#claimable,
      );
      this.#all.push(process);
      this.#taking.set(`${host} ${fate}`, process);
    }
    const job = new Job(++this.#jobs, process, nextWord);
    process.jobs.set(job.number, job);
    process.living.add(job);
    process.send({ job: job.number, ...assignment });
    return job;
  }

  /**
   * Returns the job of a run that a host will claim.
   * @param {(label: string) => string} nextWord
   */
  expect(nextWord) {
    const job = new Job(++this.#jobs, undefined, nextWord);
    this.#claimable.set(job.number, job);
    return job;
  }

  stop() {
    return Promise.all(this.#all.map(({ child }) => kill(child)));
  }
}
