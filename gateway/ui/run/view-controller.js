// Controls the run view, which shows one run live or as it was at any offset. This file holds the view's state, loads
// its data and handles navigation. view-markup.js has the markup. `frame` is the page around the view, and
// `frame.draw` draws the view again.
//
// A "moment" is the run with its messages and tool calls at one offset. With `?at=12`, the view shows the moment after
// 12 events, which `past` loads. Without it, the view shows that of `present`, which follows the run's events.
//
// The getters `moment`, `steps` and `earlierCalls` return what was loaded last. If that is out of date, they also start
// a request, after which the view is drawn again.
import { get, getExact, Problem, runPath } from "../api/request.js";
import { LatestRequest } from "../api/latest-request.js";
import { InterruptCards } from "../interrupts/cards.js";
import { AutoScroll } from "../auto-scroll.js";
import { count } from "../text/format.js";
import { EventList } from "./event-list.js";
import { recordedMoment, recordedOutline, recordedTimes } from "./imported-times.js";
import { listenForShortcuts } from "./keyboard-shortcuts.js";
import { addPresentFacts, LiveState } from "./live-state.js";
import { momentAt } from "./at-offset.js";
import { Outline } from "./timeline-data.js";
import { runPage } from "./view-markup.js";
import { RetryButton } from "./retry-button.js";
import { ScrollTargets } from "./scroll-targets.js";
import { stepsOf } from "./step-data.js";
import { StepLoader } from "./step-loader.js";
import { StepTree } from "./step-tree.js";
import { interceptMomentLinks, readAddress, writeAddress } from "./view-address.js";
import { allMessages, initialMessages, momentWithMessage } from "./initial-load.js";
import { OnDemandData } from "./on-demand-data.js";
import { RunCalls } from "./run-calls.js";

/** @import { Frame, Run, StepsResponse } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */

const messagesPerClick = 200;
const runPollMs = 3000;

/** From this width on, the transcript stands beside the other views and scrolls by itself. */
const wide = matchMedia("(min-width: 901px)");

/** @param {Frame} frame */
export async function open(frame) {
  const { at } = readAddress(frame.query);
  const { run, moment, steps } = await frame.untilLoaded(() => loadFirst(frame, at));
  const view = new RunView(frame, run, moment, at, steps);
  await view.follow(at === null ? moment : undefined);
}

/**
 * @param {Frame} frame
 * @param {number | null} at
 */
async function loadFirst({ id, query }, at) {
  const run = /** @type {Run} */ (await getExact(runPath(id)));
  if (at !== null && at > run.tail)
    throw new Problem(416, { detail: `This run has ${count(run.tail, "event")}, so it has no offset ${at} yet.` });
  const [moment, steps] = await Promise.all([
    momentWithMessage(id, at ?? run.tail, query.get("message")),
    stepsOf(run).catch(() => undefined),
  ]);
  if (at === null) addPresentFacts(moment, run);
  return { run, moment, steps };
}

export class RunView {
  /** @type {Outline | undefined} the whole run in time */
  outline;
  /** @type {LiveState | undefined} missing until `follow` has loaded it */
  present;
  /** @type {number[] | undefined} the original time of each event, if the run happened elsewhere and was imported */
  times;
  /** @type {WeakMap<Moment, Moment>} moments with those times */
  #recorded = new WeakMap();
  /** The text to find. */
  find = "";
  /** @type {Moment | undefined} the present moment with which the view has opened. It is shown until `present` exists */
  #opening;
  #maxMessages;
  #stepLoader;
  #scrollTargets;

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
    this.#scrollTargets = new ScrollTargets(frame);
    this.#stepLoader = new StepLoader(frame, run, steps);
    this.tree = new StepTree(frame.draw);
    this.retry = new RetryButton(frame, run);
    /** The cards on which a person decides the run's interrupts. */
    this.cards = new InterruptCards(frame, () => this.data.thread.reload());
    this.#maxMessages = Math.max(initialMessages, moment.messages.length);
    this.past = new LatestRequest(frame, (/** @type {string} */ key) =>
      momentAt(this.id, ...parseMomentKey(key)).then(asPast),
    );
    this.past.value = at === null ? moment : asPast(moment);
    // With its key, a past moment is not loaded again. The present one gets none, because it still grows.
    if (at === null) this.#opening = moment;
    else this.past.key = momentKey(moment.offset, this.#maxMessages);
    /** What only some parts of the view need, such as the children. It is loaded when a drawing first asks for it. */
    this.data = new OnDemandData(frame, run);
    /** The tool calls, with what other runs have done with them. */
    this.calls = new RunCalls(this);
    this.events = new EventList(frame, this.id);
    this.scroll = new AutoScroll(
      () => (wide.matches ? document.querySelector(".transcript") : document.scrollingElement),
      frame.draw,
    );
    // With `atEnd`, the scroll position follows the newest message.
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
      beyondDeltas: (direction) => this.#goBeyondDeltas(direction),
    });
  }

  #drawn() {
    this.scroll.drawn();
    // Without `present`, the timeline and the notes between messages are missing. They move the text when they appear.
    if (this.present) this.#scrollTargets.drawn(this.scroll);
  }

  // The data

  get tail() {
    return this.present?.moment.offset ?? this.run.tail;
  }

  /** The chosen offset. Until its data is loaded, `moment` returns the moment that was shown before. */
  get offset() {
    return this.at ?? this.tail;
  }

  /** @returns {Moment} the shown moment */
  get moment() {
    const now = this.present?.moment ?? this.#opening;
    if (this.at === null && now) return this.#withImportedTimes(now);
    const loaded = this.past.want(momentKey(this.offset, this.#maxMessages));
    return this.#withImportedTimes(/** @type {Moment} */ (loaded));
  }

  /** The steps of the whole run. */
  get steps() {
    return this.#stepLoader.steps(this.run, this.present?.stepRecords ?? 0);
  }

  /** The calls of earlier runs to which steps can belong. The branch is read only for a step with an unknown call. */
  get earlierCalls() {
    const continued = this.calls.continued;
    if (!continued) return undefined;
    const callIds = new Set([...continued, ...this.tools].map((t) => t.toolCallId));
    const hasUnknownCall = this.steps.steps.some((s) => s.toolCallId !== undefined && !callIds.has(s.toolCallId));
    return hasUnknownCall ? this.#stepLoader.earlierCalls() : continued;
  }

  /** The tool calls of the whole run. */
  get tools() {
    if (this.present) return this.#withImportedTimes(this.present.moment).tools;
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
    const { frame, id, run } = this;
    const [{ outline }, times, moment] = await frame.untilLoaded(() =>
      Promise.all([
        get(`${runPath(id)}/outline?at=${run.tail}`),
        recordedTimes(run),
        now ?? momentAt(id, run.tail, this.#maxMessages),
      ]),
    );
    this.times = times;
    this.outline = new Outline(times ? recordedOutline(outline, times) : outline, run.tail);
    const present = new LiveState(frame, id, moment, this.outline, this.#maxMessages);
    present.update(run);
    this.present = present;
    const follower = frame.follow(() => this.#reload(present), { everyMs: runPollMs, isLoaded: true });
    frame.draw();
    if (run.ended) return;
    const clock = setInterval(() => {
      if (!document.hidden) frame.draw(); // durations count up
    }, 1000);
    // This returns when the run has ended. It also reports when the run begins to wait or gets another host.
    await present.follow(() => follower.wake());
    clearInterval(clock);
    follower.wake();
  }

  /**
   * Loads what no event of the run reports: its lease, what it waits for, whether it was stopped or deleted, and what
   * other runs have done, such as its children, its retry, and a decision on its interrupts.
   * @param {LiveState} present
   */
  async #reload(present) {
    const run = /** @type {Run} */ (await getExact(runPath(this.id)));
    if (run.startedAt !== this.run.startedAt) return location.reload(); // a new run has got the id of a deleted one
    this.run = run;
    present.update(run);
    const { children, usage, thread } = this.data;
    thread.reload();
    children.reload();
    this.retry.next.reload();
    if (!run.ended || children.value?.runs.length) usage.reload();
    present.expect(run.tail);
  }

  // What the user does

  /**
   * Shows the run at an offset, or its end.
   * @param {number | null} offset
   * @param {boolean} [addsToHistory] lets the browser's back button undo this move
   */
  go(offset, addsToHistory) {
    this.at = offset === null || offset >= this.tail ? null : Math.max(0, offset);
    this.scroll.atEnd = wide.matches;
    writeAddress(this, addsToHistory);
    this.frame.draw();
  }

  /**
   * Goes to the next or the previous event that is neither a delta nor a step record.
   * @param {1 | -1} direction 1 is forward
   */
  async #goBeyondDeltas(direction) {
    try {
      this.go(await this.events.pages.beyondDeltas(this.offset, direction, this.tail));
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
    this.#scrollTargets.wantsStep = true;
    this.open("steps");
  }

  /**
   * Searches all messages.
   * @param {string} text
   */
  search(text) {
    const maxMessages = text ? allMessages : initialMessages;
    const startsOrEndsSearch = Boolean(text) !== Boolean(this.find);
    if (startsOrEndsSearch) this.#setMaxMessages(maxMessages);
    this.find = text;
    this.frame.draw();
  }

  async loadOlderMessages() {
    await this.#setMaxMessages(this.#maxMessages + messagesPerClick);
    this.scroll.keepPosition();
    this.frame.draw();
  }

  /**
   * Changes how many of the newest messages the web UI has.
   * @param {number} maxMessages
   */
  async #setMaxMessages(maxMessages) {
    this.#maxMessages = maxMessages;
    if (!this.present) return;
    this.present.maxMessages = maxMessages;
    await this.present.refresh();
  }
}

/**
 * The key under which `past` loads a moment.
 * @param {number} offset
 * @param {number} maxMessages
 */
const momentKey = (offset, maxMessages) => `${offset} ${maxMessages}`;

/**
 * The node gives each moment the present state of the lease. That says nothing about the host of an earlier moment.
 * @param {Moment} moment
 * @returns {Moment}
 */
function asPast(moment) {
  const { lease } = moment.run;
  return { ...moment, run: { ...moment.run, lease: lease && { holder: lease.holder, leaseMs: lease.leaseMs } } };
}

/** @param {string} key */
const parseMomentKey = (key) => /** @type {[number, number]} */ (key.split(" ").map(Number));
