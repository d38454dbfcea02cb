// The state of the run view, which shows one run live or as it was at any offset. This file loads the data and handles
// navigation. view-markup.js has the markup.
//
// A "moment" is the run with its messages and tool calls at one offset. Much of the data is held in LatestRequest
// objects. Their `want(key)` returns the last loaded `value`, and starts a load if that value belongs to another `key`.
// So reading a getter such as `moment` or `steps` can send a request, after which the view is drawn again.
import { get, getExact, Problem, runPath } from "../api/request.js";
import { LatestRequest, paced } from "../api/latest-request.js";
import { InterruptCards } from "../interrupts/cards.js";
import { AutoScroll } from "../auto-scroll.js";
import { count } from "../text/format.js";
import { EventList } from "./event-list.js";
import { reveal } from "./search-hit.js";
import { recordedMoment, recordedOutline, recordedTimes } from "./imported-times.js";
import { listenForShortcuts } from "./keyboard-shortcuts.js";
import { LiveState } from "./live-state.js";
import { momentAt } from "./at-offset.js";
import { Outline } from "./timeline-data.js";
import { runPage } from "./view-markup.js";
import { RetryButton } from "./retry-button.js";
import { noSteps, stepsOf } from "./step-data.js";
import { earlierCalls } from "./step-names.js";
import { StepTree } from "./step-tree.js";
import { interceptMomentLinks, readAddress, writeAddress } from "./view-address.js";
import { allMessages, initialMessages, momentWithMessage } from "./initial-load.js";
import { logOnly, OnDemandData } from "./on-demand-data.js";

/** @import { Frame, Run, StepsResponse } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */

const messagesPerClick = 200;
const runPollMs = 3000;

/** From this width on, the transcript stands beside the other views and scrolls by itself. */
const wide = matchMedia("(min-width: 901px)");

/** @param {Frame} frame */
export async function open(frame) {
  const { id } = frame;
  const run = /** @type {Run} */ (await getExact(runPath(id)));
  const { at } = readAddress(frame.query);
  if (at !== null && at > run.tail)
    throw new Problem(416, { detail: `This run has ${count(run.tail, "event")}, so it has no offset ${at} yet.` });
  const [moment, steps] = await Promise.all([
    momentWithMessage(id, at ?? run.tail, frame.query.get("message")),
    stepsOf(run).catch(() => undefined),
  ]);
  const view = new RunView(frame, run, moment, at, steps);
  await view.follow(at === null ? moment : undefined);
}

export class RunView {
  /** @type {Outline | undefined} the whole run in time */
  outline;
  /** @type {LiveState | undefined} the present moment */
  live;
  /** @type {number[] | undefined} the real time of each event, if the run was imported into the log later */
  times;
  /** @type {WeakMap<Moment, Moment>} moments with those times */
  #recorded = new WeakMap();
  /** The text to find. */
  find = "";
  #maxMessages;
  /** The id of the message that the next drawing scrolls to. */
  #linkedMessageId;
  /** Whether the next drawing scrolls to the open step. */
  #scrollsToStep;
  #steps;
  #earlierCalls;

  /**
   * @param {Frame} frame
   * @param {Run} run
   * @param {Moment} moment
   * @param {number | null} at the chosen offset; null: the end
   * @param {StepsResponse} [steps] absent if they could not be read
   */
  constructor(frame, run, moment, at, steps) {
    this.frame = frame;
    this.id = run.runId;
    this.run = run;
    this.at = at;
    this.tab = frame.query.get("tab") ?? "";
    /** The name of the step that is open. */
    this.step = frame.query.get("step");
    this.#scrollsToStep = this.step !== null;
    // A failure is only logged, because a temporary one is retried.
    this.#steps = new LatestRequest(
      paced(() => stepsOf(run)),
      frame.draw,
      logOnly,
    );
    // Steps that are loaded already need no second request.
    if (steps) Object.assign(this.#steps, { value: steps, key: this.#stepsVersion });
    // If this fails, the steps show the ids of their calls instead of the names.
    this.#earlierCalls = new LatestRequest((/** @type {string} */ _) => earlierCalls(this.id), frame.draw, logOnly);
    this.tree = new StepTree(frame.draw);
    this.retry = new RetryButton(frame, run);
    this.cards = new InterruptCards(frame, () => this.data.interrupts.reload());
    this.#maxMessages = Math.max(initialMessages, moment.messages.length);
    this.#linkedMessageId = frame.query.get("message");
    /** Loads the chosen moment. Its key is "OFFSET MAX_MESSAGES". */
    this.past = new LatestRequest(
      (/** @type {string} */ key) => momentAt(this.id, ...parseMomentKey(key)),
      frame.draw,
      frame.fail,
    );
    this.past.value = moment;
    // The first moment is loaded already. A past one gets its key, so that it is not loaded again. The present one gets
    // no key, because it still grows.
    if (at !== null) this.past.key = `${moment.offset} ${this.#maxMessages}`;
    this.data = new OnDemandData(frame, run);
    this.events = new EventList(frame, this.id);
    this.scroll = new AutoScroll(
      () => (wide.matches ? document.querySelector(".transcript") : document.scrollingElement),
      frame.draw,
    );
    this.scroll.atEnd = wide.matches;
    this.#listen();
    frame.show(
      this.id,
      () => runPage(this),
      () => this.#drawn(),
    );
  }

  #listen() {
    wide.addEventListener("change", this.frame.draw);
    addEventListener("resize", this.frame.draw);
    addEventListener("popstate", () => {
      Object.assign(this, readAddress(new URLSearchParams(location.search)));
      this.frame.draw();
    });
    interceptMomentLinks((offset) => this.go(offset, true));
    listenForShortcuts({
      offset: () => this.offset,
      tail: () => this.tail,
      go: (to) => this.go(to),
      open: (tab) => this.open(tab),
      beyondDeltas: (step) => this.#beyondDeltas(step),
    });
  }

  #drawn() {
    this.scroll.drawn();
    // Both kinds of scrolling wait for `live`. Until then, the timeline and the notes between messages are missing, and
    // they move the text when they appear.
    if (this.#scrollsToStep && this.live) {
      document.querySelector(".steps li:has(.details)")?.scrollIntoView({ block: "nearest" });
      this.#scrollsToStep = false;
    }
    if (this.#linkedMessageId === null || !this.live) return;
    if (reveal(this.#linkedMessageId, this.frame.query.get("q") ?? "")) this.scroll.stopFollowing();
    else this.frame.notice("This run no longer shows the message that the link names.");
    this.#linkedMessageId = null;
  }

  get tail() {
    return this.live?.moment.offset ?? this.run.tail;
  }

  /** The chosen offset. Until its data is loaded, `moment` returns the moment that was shown before. */
  get offset() {
    return this.at ?? this.tail;
  }

  /** @returns {Moment} the shown moment */
  get moment() {
    if (this.at === null && this.live) return this.#withImportedTimes(this.live.moment);
    return this.#withImportedTimes(/** @type {Moment} */ (this.past.want(`${this.offset} ${this.#maxMessages}`)));
  }

  /** The steps of the whole run. */
  get steps() {
    return this.#steps.want(this.#stepsVersion) ?? noSteps;
  }

  /** A text that changes whenever the steps can have changed. */
  get #stepsVersion() {
    const { ended, epoch, lease, wait } = this.run;
    return [this.live?.stepRecords ?? 0, ended, epoch, lease?.state, wait?.for].join();
  }

  /** The calls of the earlier runs, if a step belongs to one of them. */
  get earlierCalls() {
    const callIds = new Set(this.tools.map((t) => t.toolCallId));
    return this.live && this.steps.steps.some((s) => s.toolCallId !== undefined && !callIds.has(s.toolCallId))
      ? this.#earlierCalls.want("")
      : undefined;
  }

  /** The tool calls of the whole run. */
  get tools() {
    if (this.live) return this.#withImportedTimes(this.live.moment).tools;
    return this.at === null ? this.moment.tools : [];
  }

  /** @param {Moment} moment */
  #withImportedTimes(moment) {
    if (this.times && !this.#recorded.has(moment)) this.#recorded.set(moment, recordedMoment(moment, this.times));
    return this.#recorded.get(moment) ?? moment;
  }

  /** Whether there is one column. */
  get narrow() {
    return !wide.matches;
  }

  /**
   * Loads what the timeline needs, then follows the run.
   * @param {Moment} [now] the present moment, if it is known
   */
  async follow(now) {
    const tail = this.run.tail;
    const path = runPath(this.id);
    const [{ outline }, times] = await Promise.all([get(`${path}/outline?at=${tail}`), recordedTimes(this.run)]);
    this.times = times;
    this.outline = new Outline(times ? recordedOutline(outline, times) : outline, tail);
    this.outline.name(this.run); // gives each epoch the name of its host
    this.live = new LiveState(
      this.frame,
      this.id,
      now ?? (await momentAt(this.id, tail, this.#maxMessages)),
      this.outline,
      this.#maxMessages,
    );
    this.frame.draw();
    if (this.run.ended) return;
    const poll = () => {
      this.#poll().catch(() => {
        /* the next poll tries again, and the event stream already shows a lost connection */
      });
    };
    const timer = setInterval(poll, runPollMs);
    const clock = setInterval(() => {
      if (!document.hidden) this.frame.draw(); // durations count up
    }, 1000);
    await this.live.follow(poll);
    clearInterval(timer);
    clearInterval(clock);
    await this.#poll();
  }

  /** Polls what no event reports: the lease, what the run waits for, its children, and whether the run was stopped. */
  async #poll() {
    if (document.hidden) return;
    const run = await getExact(runPath(this.id));
    const live = /** @type {LiveState} */ (this.live);
    this.run = run;
    const { lease, wait, skipped, takenBy, cancelRequested, stoppedBy, callerStatus } = run;
    Object.assign(live.moment.run, { lease, wait, skipped, takenBy, cancelRequested, stoppedBy, callerStatus });
    live.outline.name(run);
    this.data.children.reload();
    this.data.familyTokens.reload();
    this.frame.draw();
  }

  /**
   * Shows the run at an offset, or its end.
   * @param {number | null} offset
   * @param {boolean} [link] adds an entry to the browser's history, so that the back button undoes this move
   */
  go(offset, link) {
    this.at = offset === null || offset >= this.tail ? null : Math.max(0, offset);
    this.scroll.atEnd = wide.matches;
    writeAddress(this, link);
    this.frame.draw();
  }

  /**
   * Goes to the next or the previous event that is neither a delta nor a step record.
   * @param {1 | -1} step the direction: 1 is forward. It is not a step of the run
   */
  async #beyondDeltas(step) {
    try {
      this.go(await this.events.pages.beyondDeltas(this.offset, step, this.tail));
    } catch (e) {
      this.frame.fail(e);
    }
  }

  /** @param {string} tab */
  open(tab) {
    this.tab = tab;
    writeAddress(this);
    this.frame.draw();
  }

  /**
   * Opens a step in the view "Steps", or closes it.
   * @param {string | null} name
   */
  openStep(name) {
    this.step = name;
    this.#scrollsToStep = true;
    this.open("steps");
  }

  /**
   * Searches all messages.
   * @param {string} text
   */
  search(text) {
    const maxMessages = text ? allMessages : initialMessages;
    const startsOrEndsSearch = Boolean(text) !== Boolean(this.find);
    if (startsOrEndsSearch) this.#resize(maxMessages);
    this.find = text;
    this.frame.draw();
  }

  /** Adds older messages above the present ones. */
  async earlier() {
    await this.#resize(this.#maxMessages + messagesPerClick);
    this.scroll.keepPosition();
    this.frame.draw();
  }

  /**
   * Changes how many of the newest messages the web UI has.
   * @param {number} maxMessages
   */
  async #resize(maxMessages) {
    this.#maxMessages = maxMessages;
    if (!this.live) return;
    this.live.maxMessages = maxMessages;
    await this.live.refresh();
  }
}

/**
 * @param {string} key an offset and a number of messages
 * @returns {[number, number]}
 */
const parseMomentKey = (key) => /** @type {[number, number]} */ (key.split(" ").map(Number));
