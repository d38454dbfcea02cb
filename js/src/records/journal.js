// The journal of a run is its step records and events. Before its first step, a host reads the journal, to continue
// where the earlier hosts have stopped. This file fetches it, and sorts it into what the steps need.
//
// Two kinds of other runs count, too, and the node sends their records with the first page:
// - *retried runs*: the failed runs that this run retries. Their records are treated as those of an earlier host.
// - *earlier runs*: runs that resumed the same interrupt, and did not finish. Their effects must not be repeated.
import { epochsPerCycle } from "../lease/held-run.js";
import { isTransient } from "../cluster/request-failures.js";
import { runPath, threadPath } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { withdrawal } from "../events.js";
import { pause } from "../platform/timers.js";
import { UnfinishedSteps } from "./steps-of-earlier-resumes.js";
import { usageByModel } from "./terminal-event.js";
import { StepHistory, attachEvents } from "./step-history.js";
import { retriedRecords } from "./retry-inherited-records.js";
/** @import { Finished, HeldRun, Json, Kind, Nodes, Thread, Usage } from "../types.js" */

/**
 * Reports whether a node rejects step records because it, or another node, has an older version.
 * @param {unknown} error
 */
const needsUpgrade = (error) => hasCode(error, "upgrade_pending", "not_found");

/**
 * Converts a record from an older node, which sends objects, into the row that `#addRow` takes.
 * @param {{ offset: number, epoch: number, time: number, event: any }} envelope
 */
const rowOf = ({ offset, epoch, time, event }) => [offset, epoch, time, event.event];

/** Reads what the earlier hosts of a run have left in the log. */
export class Journal {
  #nodes;
  #heldRun;
  /**
   * To save space, a record can refer to the events directly before it instead of repeating them. This map has such
   * records, by the offsets of their events.
   * @type {Map<number, Finished>}
   */
  #referring = new Map();
  /** The leases that `takeovers` does not count: those up to the last finished step, and one for each release since. */
  #leasesWithoutTakeover = 1;
  /** Whether the records were read, with all that a host needs to know about earlier runs. */
  #complete = false;
  /** Whether this host has seen the run's input, so that `resumes` is reliable. */
  #knowsInput;
  /**
   * The ids of the tool calls that have their result in a retried run.
   * @type {Set<string>}
   */
  #retriedResults = new Set();
  /** How many serverless invocations have cut the run off since its last finished step. */
  cutOffs = 0;
  /** Whether the cluster has step records. */
  clusterHasRecords = false;
  /** Whether the run has a step record. */
  hasRecords = false;
  /** When the first page of records came, as `performance.now` gives it. The duration of a replay counts from here. */
  firstPageAt = 0;
  /** The step records of this run and of the retried runs. */
  past = new StepHistory();
  /** The steps of the earlier runs. */
  earlier = new UnfinishedSteps([]);
  /**
   * The ids of the tool calls that this run or a retried run has made.
   * @type {Set<string>}
   */
  calls = new Set();
  /**
   * The ids in `calls` that have no result. The durable fetch and its tools keep this set current.
   * @type {Set<string>}
   */
  callsWithoutResult = new Set();
  /**
   * The TOOL_CALL_RESULTs that this run has stored for tool calls of other runs, by tool call id.
   * @type {Map<string, Json>}
   */
  results = new Map();
  /**
   * The tokens of all attempts of this run, on all its hosts.
   * @type {Usage[]}
   */
  usage = [];
  /**
   * The digests of the model instructions (system prompt, tools and settings) that this run has stored.
   * @type {Set<string>}
   */
  storedInstructions = new Set();
  /**
   * The idempotency keys of the events that `Steps.storeOnce` has stored outside steps.
   * @type {Set<string>}
   */
  storedOnce = new Set();

  /**
   * @param {Nodes} nodes
   * @param {HeldRun} heldRun
   * @param {boolean} resumes whether the run resumes an interrupt, as far as the caller knows its input
   * @param {boolean} [again] whether this host has stored records since it got the run, so that its claim is outdated
   */
  constructor(nodes, heldRun, resumes, again) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    /** Whether the run resumes an interrupt. */
    this.resumes = resumes;
    // A claimed run (`served`) gets its input from the cluster, and a new run from its caller. After any other
    // takeover, only the RUN_STARTED in the log tells the input.
    this.#knowsInput = heldRun.served || !heldRun.takenOver;
    // A `blank` claim says that there are no records to read.
    if (!again && heldRun.claim?.blank) this.clusterHasRecords = this.#complete = true;
  }

  /** Whether the run resumes an interrupt, or has an input that this host does not know. */
  get mayResume() {
    return this.resumes || !this.#knowsInput;
  }

  /** The number of takeovers in a row without a finished step. */
  get takeovers() {
    // `leases` is the number of leases that the run has had, including this host's.
    return this.#heldRun.leases - this.#leasesWithoutTakeover;
  }

  /** @param {Usage[] | undefined} usage */
  addUsage(usage) {
    if (Array.isArray(usage)) this.usage = usageByModel([...this.usage, ...usage]);
  }

  /** Reads the records, unless the cluster is too old to have any. */
  async peek() {
    try {
      if (!this.#complete) await this.#readRecords((failure) => isTransient(failure) && !needsUpgrade(failure));
    } catch (error) {
      if (!needsUpgrade(error)) throw error;
    }
  }

  /**
   * Waits until the cluster supports step records, and reads the journal. It returns the events that the host must
   * append first: withdrawals of the messages and tool calls that earlier hosts have left open, and the tool results of
   * earlier runs that the conversation lacks.
   */
  async read() {
    for (let tries = 1; !this.#complete; tries++) {
      await this.#readRecords((failure) => isTransient(failure) || needsUpgrade(failure));
      this.#complete ||= await this.#isFirstResume();
      if (this.#complete) break;
      // This node has an older version, and does not know the steps of earlier runs. Try another node.
      this.#nodes.next();
      await pause(Math.min(50 * tries, 2000), this.#heldRun.signal);
    }

    // The first event is RUN_STARTED, so a log with one event has nothing to withdraw.
    const needsEvents = this.#heldRun.tail > 1 || this.earlier.finishedTools.length > 0;
    const withdrawals = needsEvents ? await this.#readEvents() : [];
    // Take over the tool results of the earlier runs, unless this run or a retried run has stored them already.
    const isUnstored = (/** @type {Json} */ { toolCallId }) =>
      !this.results.has(toolCallId) && !this.#retriedResults.has(toolCallId);
    return [...withdrawals, ...this.earlier.results.map(({ event }) => event).filter(isUnstored)];
  }

  /** Returns the step history with all that this host has stored since it began. */
  async readAgain() {
    const journal = new Journal(this.#nodes, this.#heldRun, false, true);
    await journal.read();
    return journal.past;
  }

  /**
   * Reports whether the run directly follows the run whose interrupts it resumes. Then there are no earlier runs to
   * read.
   */
  async #isFirstResume() {
    const { runId, threadId, signal } = this.#heldRun;
    /** @type {Thread} */
    const { runs, interrupts } = await this.#nodes.json(
      threadPath(threadId, "?messages=false&limit=2&consistency=linearizable"),
      { signal, patienceMs: Infinity },
    );
    const [newestRun, previousRun] = runs;
    if (newestRun?.runId !== runId) return false;
    // In an entry, `runId` is the run that has raised the interrupt, and `byRunId` the run that resumes it.
    return interrupts.every((entry) => entry.byRunId !== runId || entry.runId === previousRun?.runId);
  }

  /**
   * Fetches all pages of step records, and indexes them.
   * @param {(failure: import("../errors.js").RunlogError) => boolean} repeat says which failed requests are retried
   */
  async #readRecords(repeat) {
    const { runId, signal, tail, test } = this.#heldRun;
    // The node can join a start record with its outcome into one row. A read-only check needs them apart, because it
    // stops at `tail`, which can lie between the two.
    const joined = !test?.onlyReads;
    const query = `limit=10000&rows=true&joined=${joined}&consistency=linearizable`;
    const pages = [];
    let start = "from=0&earlier=true&retried=true";
    for (;;) {
      const path = runPath(runId, `/records?${start}&${query}`);
      /** @type {any} */
      const page = await this.#nodes.json(path, { signal, repeat, patienceMs: Infinity });
      pages.push(page);
      if (pages.length === 1) this.firstPageAt = performance.now();
      const hasMore = page.next < page.tail;
      if (!hasMore) break;
      start = `from=${page.next}`;
    }
    if (this.#complete) return; // another read was faster
    const [{ earlier, ...first }] = pages;
    // `read` can call this method several times. Only the first successful call adds the run's own records.
    if (!this.clusterHasRecords) {
      this.#addRetried(first);
      for (const { records } of pages) for (const row of records) this.#addRow(Array.isArray(row) ? row : rowOf(row));
    }
    this.earlier = new UnfinishedSteps(earlier ?? []);
    this.clusterHasRecords = true;
    // The node finds the earlier runs by the decisions in RUN_STARTED. So the list counts only if the log had that
    // event.
    this.#complete = tail > 0 && (earlier !== undefined || !this.resumes);
  }

  /**
   * Adds what the failed runs before a retry have done.
   * @param {{ retried?: import("./retry-inherited-records.js").Retried[], retriedCalls?: string[], retriedResults?:
   *   string[] }}
   *   page
   */
  #addRetried({ retried, retriedCalls, retriedResults }) {
    for (const stored of retriedRecords(retried ?? [])) if (this.past.add(stored)) this.hasRecords = true;
    for (const id of retriedCalls ?? []) this.calls.add(id);
    this.#retriedResults = new Set(retriedResults);
    for (const id of this.calls) if (!this.#retriedResults.has(id)) this.callsWithoutResult.add(id);
  }

  /**
   * Adds one record. A row is `[offset, epoch, time, record]`. If the node has joined a start record with its outcome,
   * a fifth item has the time between the two.
   * @param {any[]} row
   */
  #addRow(row) {
    const offset = row[0];
    const epoch = row[1];
    const record = row[3] ?? {};
    const joined = row.length > 4;
    const time = joined ? row[2] - row[4] : row[2];
    // A read-only check stops at `tail`, as it does for events. The run's real host goes on writing.
    if (this.#heldRun.test?.onlyReads && offset >= this.#heldRun.tail) return;
    this.addUsage(record.usage);
    // `told` marks a record of model instructions, and `shown` has the key of `Steps.storeOnce`.
    if (record.told && typeof record.instructions === "string") this.storedInstructions.add(record.digest);
    if (record.shown) this.storedOnce.add(record.shown);
    // `cutOff` marks the end of a serverless invocation, and `released` a host that has released the run on purpose.
    // `past.add` reports false for any other record that is not about a step.
    if (record.cutOff === true) this.cutOffs++;
    if (record.released === true) this.#leasesWithoutTakeover++;
    else if (!this.past.add({ record, epoch, time, joined })) return;
    this.hasRecords = true;
    // The rest concerns only outcomes. A tool's outcome (`result`) refers to the one event before it, and another
    // outcome to `emitted` events.
    if (typeof record.step !== "string") return;
    const referredEvents = record.result ? 1 : (record.emitted ?? 0);
    for (let back = referredEvents; back > 0; back--) this.#referring.set(offset - back, record);
    // An interrupted step is not progress.
    if (record.interrupted) return;
    // A step has finished, so the counts of takeovers and cut-offs start again.
    // The remainder of the epoch is the number of the lease under which the record was written.
    this.#leasesWithoutTakeover = epoch % epochsPerCycle;
    this.cutOffs = 0;
  }

  /** Reads the events of the run, and returns the withdrawals of the messages and calls that have no end. */
  async #readEvents() {
    const { runId, signal, tail } = this.#heldRun;
    /** @type {Map<string, ReturnType<typeof withdrawal>>} */
    const open = new Map();
    for (let from = 0; from < tail;) {
      const { events, next } = await this.#nodes.json(
        runPath(runId, `/events?from=${from}&limit=10000&records=false&minOffset=${tail}`),
        { signal, patienceMs: Infinity },
      );
      from = next ?? (events.at(-1)?.offset ?? from - 1) + 1; // an older node leaves nothing out
      for (const { offset, event } of events) {
        const record = this.#referring.get(offset);
        if (record) attachEvents(record, [event]);
        this.#trackEvent(event);
        // Track which messages and tool calls are open. TEXT_MESSAGE_START gives `message` TEXT and `edge` START.
        // TOOL_CALL_END gives no `message`, and `edge` END.
        const [, message, edge] = /^(?:(TEXT|REASONING)_MESSAGE|TOOL_CALL)_(START|END)$/.exec(event.type) ?? [];
        if (!edge) continue;
        const kind = /** @type {Kind | undefined} */ (message) ?? "CALL";
        const id = message ? event.messageId : event.toolCallId;
        if (edge === "START") open.set(`${kind} ${id}`, withdrawal(kind, id));
        else open.delete(`${kind} ${id}`);
      }
    }
    return [...open.values()];
  }

  /**
   * Records what an event says about the run's input and its tool calls.
   * @param {Json} event
   */
  #trackEvent(event) {
    const { type, toolCallId } = event;
    if (type === "RUN_STARTED") {
      this.resumes = event.input?.resume?.length > 0;
      this.#knowsInput = true;
    } else if (type === "TOOL_CALL_START") {
      this.calls.add(toolCallId);
      this.callsWithoutResult.add(toolCallId);
    } else if (type === "TOOL_CALL_RESULT") {
      this.callsWithoutResult.delete(toolCallId);
      if (!this.calls.has(toolCallId)) this.results.set(toolCallId, event);
    }
  }
}
