// Keeps the newest state of a run up to date from its event stream. Text deltas are applied directly. Any other event
// that changes the transcript causes a reload from the node.
//
// The state has two parts. The "moment" has the run, its messages and its tool calls at an offset. The "outline" has
// the times for the timeline. The outline takes each event at once, so it can be ahead of the moment.
import { isTemporary, runPath } from "../api/request.js";
import { follow } from "../api/stream.js";
import { addText, momentAt } from "./at-offset.js";
import { isStepRecord } from "./special-events.js";

/** @import { Frame, Record, Run } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */
/** @import { Outline } from "./timeline-data.js" */

/** How long the moment may lack events that the node has. */
const maxLagMs = 5000;

/**
 * Gives the present moment what no event reports. The node leaves most of it out of a run at an offset.
 * @param {Moment} moment
 * @param {Run} run as it is now
 */
export function addPresentFacts(moment, { lease, wait, skipped, takenBy, cancelRequested, stoppedBy, callerStatus }) {
  Object.assign(moment.run, { lease, wait, skipped, takenBy, cancelRequested, stoppedBy, callerStatus });
}

export class LiveState {
  /** How many of the newest messages the web UI has. */
  maxMessages;
  /** How many step records have arrived. These events hold the progress of steps, so the view reloads its steps. */
  stepRecords = 0;
  /** @type {Record[]} events that are not in the moment yet */
  #queued = [];
  /** @type {Run | undefined} the last one that `update` has got */
  #run;
  #isLoading = false;
  /** Whether a load has failed for good. The page then shows the error, and stops following at the next event. */
  #hasFailed = false;
  /** The offset that the moment must reach, and since when that is known. */
  #expected = { offset: 0, since: 0 };

  /**
   * @param {Frame} frame
   * @param {string} id
   * @param {Moment} moment
   * @param {Outline} outline
   * @param {number} maxMessages
   */
  constructor(frame, id, moment, outline, maxMessages) {
    this.frame = frame;
    this.id = id;
    this.moment = moment;
    this.outline = outline;
    this.maxMessages = maxMessages;
  }

  /**
   * Follows the run to its end.
   * @param {() => void} moved is called when the run has begun to wait, or has got another host
   */
  async follow(moved) {
    await follow(
      () => `${runPath(this.id)}/events?envelope=true&from=${this.outline.tail}`,
      (events) => {
        if (this.#hasFailed) return true;
        const epochs = this.outline.epochs.length;
        for (const { data } of events) {
          this.outline.add(data);
          this.#queued.push(data);
          if (isStepRecord(data.event)) this.stepRecords++;
        }
        this.#applyQueued();
        if (this.outline.epochs.length > epochs || this.outline.waitAt(this.outline.tail)) moved();
        return /^RUN_(FINISHED|ERROR)$/.test(events[events.length - 1].data.event.type);
      },
    );
  }

  /** @param {Run} run as it is now */
  update(run) {
    this.#run = run;
    addPresentFacts(this.moment, run);
    this.outline.name(run); // gives each epoch the name of its host
  }

  /**
   * Throws if the moment has stayed behind the run, as it does when the stream has gone silent.
   * @param {number} tail the run's present number of events
   */
  expect(tail) {
    if (this.moment.offset >= this.#expected.offset) this.#expected = { offset: tail, since: Date.now() };
    else if (Date.now() - this.#expected.since > maxLagMs) throw new Error("the newest events have not arrived");
  }

  /** Applies the queued events to the moment, until one of them needs a reload from the node. */
  #applyQueued() {
    if (this.#isLoading) return;
    while (this.#queued.length > 0) {
      const next = this.#queued[0];
      // A reloaded moment can already contain the event. addText changes the moment, or returns false if it cannot.
      if (next.offset >= this.moment.offset && !addText(this.moment, next)) {
        this.refresh();
        break;
      }
      this.#queued.shift();
    }
    this.frame.draw();
  }

  /** Loads the newest moment from the node. */
  async refresh() {
    if (this.#isLoading || this.#hasFailed) return;
    this.#isLoading = true;
    let pause = 100; // more events can come together with the first one
    try {
      let done = false;
      while (!done) {
        await new Promise((next) => setTimeout(next, pause));
        try {
          const { maxMessages } = this;
          this.moment = await momentAt(this.id, this.outline.tail, maxMessages);
          if (this.#run?.tail === this.moment.offset) addPresentFacts(this.moment, this.#run);
          done = maxMessages === this.maxMessages; // the user can ask for more messages during the request
        } catch (e) {
          if (!isTemporary(e)) throw e;
          pause = 1000;
        }
      }
    } catch (e) {
      this.#hasFailed = true;
      this.frame.fail(e);
    } finally {
      this.#isLoading = false;
    }
    this.#applyQueued();
  }
}
