// Host A has finished the step "model", and dies in the middle of a text of the step "charge". Before host B begins its
// first step, it reads the run's *journal*, with two kinds of requests:
//
//   1. The step records. They give `past`, from which B gets the result of "model".
//   2. The other events. They give `toolCalls`, and show the unfinished text that B must withdraw.
//
// The first page of records also has those of two kinds of other runs:
// - *retried runs*: the failed runs that this run retries. Their records are treated as those of an earlier host.
// - *earlier runs*: runs that resumed the same interrupt, and did not finish. Their effects must not be repeated.
import { stepRecord } from "../events.js";
import { FailuresWithoutProgress } from "./failures-without-progress.js";
import { EarlierRunSteps } from "./steps-of-earlier-resumes.js";
import { eventsPath, parseRow, recordsPath } from "./journal-requests.js";
import { RecordedToolCalls } from "./recorded-tool-calls.js";
import { StepHistory } from "./step-history.js";
import { attachEvents } from "./step-record.js";
import { UnendedMessages } from "./unended-messages.js";
import { retriedRecords } from "./retry-inherited-records.js";
/** @import { Finished, HeldRun, Json, Nodes, Usage } from "../types.js" */

/** Reads what the earlier hosts of a run have left in the log. */
export class Journal {
  #nodes;
  #heldRun;
  /**
   * To save space, a record can refer to the events directly before it instead of repeating them.
   * @type {Map<number, Finished>}
   */
  #recordsByReferredOffset = new Map();
  /** Whether `past` and the other properties have the records of this run and of the retried runs. */
  #hasOwnRecords = false;
  /** Whether no records are left to fetch: those of the earlier runs are also known, or not needed. */
  #hasAllRecords = false;
  /** Whether this host has seen the run's input, so that `resumes` is reliable. */
  #knowsInput;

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
   * The newest entries of each model call of this run, on all its hosts.
   * @type {Map<unknown, Usage[]>}
   */
  usageByCall = new Map();
  /**
   * The digests of the model instructions (system prompt, tools and settings) that this run has stored.
   * @type {Set<string>}
   */
  storedInstructions = new Set();
  /**
   * The idempotency keys of the events that `Execution.storeOnce` has stored outside steps.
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
    /** Counts the takeovers since the last finished step, so that a run that kills each of its hosts can be ended. */
    this.withoutProgress = new FailuresWithoutProgress(heldRun);
    /** Whether the run resumes an interrupt. */
    this.resumes = resumes;
    // A claimed run gets its input from the cluster, and a new run from its caller. After any other takeover, only the
    // RUN_STARTED in the log tells the input.
    this.#knowsInput = heldRun.served || !heldRun.takenOver;
    // The claim is the node's response that gave this host the run.
    if (!isClaimOutdated && heldRun.claim?.hasNoStepRecords) {
      this.#hasOwnRecords = true;
      this.#hasAllRecords = true;
    }
  }

  /** Whether the run resumes an interrupt, or has an input that this host does not know. */
  get mayResume() {
    return this.resumes || !this.#knowsInput;
  }

  /** Reads only the step records. */
  async peek() {
    if (!this.#hasAllRecords) await this.#readRecords();
  }

  /**
   * Reads the journal. It returns the events that the host must append first: withdrawals of the messages and tool calls
   * that earlier hosts have left open, and the tool results of earlier runs that the conversation lacks.
   */
  async read() {
    if (!this.#hasAllRecords) await this.#readRecords();

    // The first event is RUN_STARTED, so a log with one event has nothing to withdraw.
    const needsEvents = this.#heldRun.tail > 1 || this.earlier.finishedTools.length > 0;
    const withdrawals = needsEvents ? await this.#readEvents() : [];
    const earlierResults = this.earlier.results
      .filter(({ event }) => !this.toolCalls.hasStoredResult(event.toolCallId))
      .flatMap(({ event, toolError }) => (toolError === undefined ? [event] : [event, stepRecord({ toolError })]));
    return [...withdrawals, ...earlierResults];
  }

  /** Returns the step history with all that this host has stored since it began. */
  async readAgain() {
    const journal = new Journal(this.#nodes, this.#heldRun, false, true);
    await journal.read();
    return journal.past;
  }

  /** Fetches all pages of step records, and indexes them. */
  async #readRecords() {
    const { runId, signal, tail, test } = this.#heldRun;
    // A read-only check stops at `tail`, which can lie between a start record and its outcome. So it needs them apart.
    const mayJoinRecords = !test?.onlyReads;
    const pages = [];
    /** @type {any} */
    let page;
    do {
      page = await this.#nodes.json(recordsPath(runId, page?.next, mayJoinRecords), { signal, patienceMs: Infinity });
      pages.push(page);
      if (pages.length === 1) this.firstPageAt = performance.now();
    } while (page.next < page.tail);
    if (this.#hasAllRecords) return; // another read was faster

    if (!this.#hasOwnRecords) this.#addPages(pages);
    const [{ earlier: earlierRuns }] = pages;
    this.earlier = new EarlierRunSteps(earlierRuns);
    this.#hasOwnRecords = true;
    // The node finds the earlier runs by the decisions in RUN_STARTED, so its list means nothing for an empty log.
    this.#hasAllRecords = tail > 0;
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
    // In older runs, the outcome or the `retry` record of an attempt has `usage`, and no call has an id.
    const usage = record.usage ?? record.pending;
    if (Array.isArray(usage)) this.usageByCall.set(record.modelCall ?? offset, usage);
    // A record with `told` is about the instructions of a model call, and one with `shown` is from `storeOnce`.
    if (record.told && typeof record.instructions === "string") this.storedInstructions.add(record.digest);
    if (record.shown) this.storedOnce.add(record.shown);
    this.withoutProgress.add(stored);

    const isRelease = record.released === true;
    if (!isRelease) {
      const isAboutStep = this.past.add(stored);
      if (!isAboutStep) return;
    }
    this.hasRecords = true;
    const isOutcome = typeof record.step === "string";
    if (!isOutcome) return;
    this.#expectReferredEvents(offset, record);
    this.withoutProgress.addOutcome(stored);
  }

  /**
   * @param {number} offset of the outcome
   * @param {Finished} outcome
   */
  #expectReferredEvents(offset, outcome) {
    // The outcome of a tool refers to one event, its TOOL_CALL_RESULT. Other outcomes give the number in `emitted`.
    const count = outcome.result ? 1 : (outcome.emitted ?? 0);
    for (let back = count; back > 0; back--) this.#recordsByReferredOffset.set(offset - back, outcome);
  }

  /** Reads the events of the run, and returns the withdrawals of the messages and calls that have no end. */
  async #readEvents() {
    const { runId, signal, tail } = this.#heldRun;
    const unended = new UnendedMessages();
    for (let from = 0; from < tail;) {
      const { events, next } = await this.#nodes.json(eventsPath(runId, from, tail), { signal, patienceMs: Infinity });
      from = next;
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
    const record = this.#recordsByReferredOffset.get(offset);
    if (record) attachEvents(record, [event]);
    if (event.type === "RUN_STARTED") {
      this.resumes = event.input?.resume?.length > 0;
      this.#knowsInput = true;
    }
    this.toolCalls.addEvent(event);
  }
}
