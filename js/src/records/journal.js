// The journal of a run is its step records and events. Before its first step, a host reads the journal, to continue
// where the earlier hosts have stopped. This file fetches it, and sorts it into what the steps need.
//
// Two kinds of other runs count, too, and the node sends their records with the first page:
// - *retried runs*: the failed runs that this run retries. Their records are treated as those of an earlier host.
// - *earlier runs*: runs that resumed the same interrupt, and did not finish. Their effects must not be repeated.
import { epochsPerCycle } from "../lease/held-run.js";
import { isTransient } from "../cluster/request-failures.js";
import { hasCode } from "../errors.js";
import { pause } from "../platform/timers.js";
import { EarlierRunSteps } from "./steps-of-earlier-resumes.js";
import { usageByModel } from "./terminal-event.js";
import { eventsPath, isFirstResume, parseRow, recordsPath } from "./journal-requests.js";
import { RecordedToolCalls } from "./recorded-tool-calls.js";
import { StepHistory } from "./step-history.js";
import { attachEvents } from "./step-record.js";
import { UnendedMessages } from "./unended-messages.js";
import { retriedRecords } from "./retry-inherited-records.js";
/** @import { Finished, HeldRun, Json, Nodes, Usage } from "../types.js" */

/**
 * Reports whether a node rejects step records because it, or another node, has an older version.
 * @param {unknown} error
 */
const needsUpgrade = (error) => hasCode(error, "upgrade_pending", "not_found");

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
  /**
   * The number of the run's leases that `takeovers` does not count: all leases up to the one that has finished the
   * last step, and one more for each time that a host has released the run since then.
   */
  #leasesWithoutTakeover = 1;
  /** Whether nothing is left to fetch: the run's own records are read, and the earlier runs are known or not needed. */
  #complete = false;
  /** Whether this host has seen the run's input, so that `resumes` is reliable. */
  #knowsInput;
  /** How often the run was released because a serverless invocation ran out of time, since its last finished step. */
  cutOffs = 0;
  /**
   * Whether the cluster's version supports step records. It is set by a successful read, or by a claim that has no
   * records to read. So it also means that the run's own records are loaded. The earlier runs can still be missing.
   */
  clusterHasRecords = false;
  /** Whether this run or a retried run has a record about a step, or this run has one about a release. */
  hasRecords = false;
  /** When the first page of records came, as `performance.now` gives it. The duration of a replay counts from here. */
  firstPageAt = 0;
  /** The step records of this run and of the retried runs. */
  past = new StepHistory();
  /** The steps of the earlier runs. */
  earlier = new EarlierRunSteps([]);
  toolCalls = new RecordedToolCalls();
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
   * @param {boolean} [isClaimOutdated] whether this host has stored records since it got the run
   */
  constructor(nodes, heldRun, resumes, isClaimOutdated) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    /** Whether the run resumes an interrupt. */
    this.resumes = resumes;
    // A claimed run (`served`) gets its input from the cluster, and a new run from its caller. After any other
    // takeover, only the RUN_STARTED in the log tells the input.
    this.#knowsInput = heldRun.served || !heldRun.takenOver;
    // The claim is the node's response that gave this host the run. With `blank`, there were no records to read.
    if (!isClaimOutdated && heldRun.claim?.blank) {
      this.clusterHasRecords = true;
      this.#complete = true;
    }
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

  /** Reads only the step records. Unlike `read`, it does not wait if the cluster is too old to have any. */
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
    // One pass is enough, unless the node gives no usable list of the earlier runs.
    for (let tries = 1; !this.#complete; tries++) {
      await this.#readRecords((failure) => isTransient(failure) || needsUpgrade(failure));
      // The list of the earlier runs can be missing. It is not needed if no run has resumed these interrupts before.
      this.#complete ||= await isFirstResume(this.#nodes, this.#heldRun);
      if (this.#complete) break;
      // The list is needed, but a node with an older version does not send it. Try another node.
      this.#nodes.next();
      await pause(Math.min(50 * tries, 2000), this.#heldRun.signal);
    }

    // The first event is RUN_STARTED, so a log with one event has nothing to withdraw.
    const needsEvents = this.#heldRun.tail > 1 || this.earlier.finishedTools.length > 0;
    const withdrawals = needsEvents ? await this.#readEvents() : [];
    const earlierResults = this.earlier.results.map(({ event }) => event);
    return [...withdrawals, ...earlierResults.filter(({ toolCallId }) => !this.toolCalls.hasStoredResult(toolCallId))];
  }

  /** Returns the step history with all that this host has stored since it began. */
  async readAgain() {
    const journal = new Journal(this.#nodes, this.#heldRun, false, true);
    await journal.read();
    return journal.past;
  }

  /**
   * Fetches all pages of step records, and indexes them.
   * @param {(failure: import("../errors.js").RunlogError) => boolean} repeat says which failed requests are retried
   */
  async #readRecords(repeat) {
    const { runId, signal, tail, test } = this.#heldRun;
    // The node can join a start record and its outcome into one row. `onlyReads` marks a check that replays a run
    // without its lease. That check must get the two apart, because it stops at `tail`, which can lie between them.
    const joined = !test?.onlyReads;
    const pages = [];
    /** @type {any} */
    let page;
    do {
      page = await this.#nodes.json(recordsPath(runId, page?.next, joined), { signal, repeat, patienceMs: Infinity });
      pages.push(page);
      if (pages.length === 1) this.firstPageAt = performance.now();
    } while (page.next < page.tail);
    if (this.#complete) return; // another read was faster

    const [{ earlier }] = pages;
    // `read` can call this method several times. Only the first successful call adds the run's own records.
    if (!this.clusterHasRecords) this.#addPages(pages);
    this.earlier = new EarlierRunSteps(earlier ?? []);
    this.clusterHasRecords = true;
    // Both must hold:
    // - The log is not empty (`tail > 0`), because the node finds the earlier runs by the decisions in RUN_STARTED.
    // - The node has sent the list, which an older node does not, or the run resumes no interrupt and needs none.
    this.#complete = tail > 0 && (earlier !== undefined || !this.resumes);
  }

  /**
   * Adds what the retried runs have done, and then the records of this run.
   * @param {any[]} pages
   */
  #addPages(pages) {
    const [{ retried, retriedCalls, retriedResults }] = pages;
    for (const stored of retriedRecords(retried ?? [])) if (this.past.add(stored)) this.hasRecords = true;
    this.toolCalls.addRetried(retriedCalls, retriedResults);
    for (const { records } of pages) for (const row of records) this.#addRecord(parseRow(row));
  }

  /** @param {ReturnType<typeof parseRow>} row */
  #addRecord({ offset, stored }) {
    // A read-only check stops at `tail`, as it does for events. The run's real host goes on writing.
    if (this.#heldRun.test?.onlyReads && offset >= this.#heldRun.tail) return;
    const { record } = stored;
    this.#addRunFacts(record);
    const isRelease = record.released === true;
    if (isRelease) {
      this.#leasesWithoutTakeover++;
    } else {
      const isAboutStep = this.past.add(stored);
      if (!isAboutStep) return;
    }
    this.hasRecords = true;
    if (typeof record.step === "string") this.#addOutcome(offset, stored);
  }

  /**
   * Adds what a record says about the whole run.
   * @param {Json} record
   */
  #addRunFacts({ usage, told: hasInstructions, instructions, digest, shown: storeOnceKey, cutOff }) {
    this.addUsage(usage);
    if (hasInstructions && typeof instructions === "string") this.storedInstructions.add(digest);
    if (storeOnceKey) this.storedOnce.add(storeOnceKey);
    if (cutOff === true) this.cutOffs++;
  }

  /**
   * @param {number} offset
   * @param {import("./step-record.js").Stored} outcome
   */
  #addOutcome(offset, { record, epoch }) {
    // The outcome of a tool refers to one event, its TOOL_CALL_RESULT. Other outcomes give the number in `emitted`.
    const referredEvents = record.result ? 1 : (record.emitted ?? 0);
    for (let back = referredEvents; back > 0; back--) this.#referring.set(offset - back, record);
    // An `interrupted` outcome only says that a step which must not repeat was cut off. That is no progress.
    if (record.interrupted) return;
    // The run has made progress, so the counts of takeovers and cut-offs start again.
    // The epoch counts the run's leases, but the cluster can have added a multiple of `epochsPerCycle` to it.
    const leaseNumber = epoch % epochsPerCycle;
    this.#leasesWithoutTakeover = leaseNumber;
    this.cutOffs = 0;
  }

  /** Reads the events of the run, and returns the withdrawals of the messages and calls that have no end. */
  async #readEvents() {
    const { runId, signal, tail } = this.#heldRun;
    const unended = new UnendedMessages();
    for (let from = 0; from < tail;) {
      const { events, next } = await this.#nodes.json(eventsPath(runId, from, tail), { signal, patienceMs: Infinity });
      // An older node sends no `next`. It skips no events, so the next page begins after the last event.
      from = next ?? (events.at(-1)?.offset ?? from - 1) + 1;
      for (const { offset, event } of events) {
        this.#addEvent(offset, event);
        unended.add(event);
      }
    }
    return unended.withdrawals();
  }

  /**
   * @param {number} offset
   * @param {Json} event
   */
  #addEvent(offset, event) {
    const record = this.#referring.get(offset);
    if (record) attachEvents(record, [event]);
    if (event.type === "RUN_STARTED") {
      this.resumes = event.input?.resume?.length > 0;
      this.#knowsInput = true;
    }
    this.toolCalls.addEvent(event);
  }
}
