// The clock for the sleeps and timeouts of a run. A wait can begin on one host and end on another, whose clock differs.
// So each host measures its *skew*: how far the time of the log is ahead of its own.
//
// Host A has a skew of 5 s, and stores a sleep until 12:01:00 with that skew. Host B takes over, and has a skew of 8 s.
// So B's clock is 3 s behind A's, and B sleeps until 12:00:57.
//
// The time of the log can also jump forward: it *leaps* after a time without a leader, and a test can *skip* time.

/**
 * @typedef {Object} Reading what the response to a claim says about time
 * @property {number} [now] the time of the log
 * @property {number} [clock] the time that a majority of the nodes has reached
 * @property {number} [leaps] how far `now` has moved while no leader measured it
 * @property {number} [skippedMs] how far tests have moved `now`. Only a temporary node sends it
 *
 * @typedef {{ skew: number, leaps: number }} Stamp what a host stores beside the end of a wait, for the next host
 */

/** A larger difference between the wall clock and the monotonic one means that somebody has set the wall clock. */
const toleranceMs = 1000;
/** A test can freeze `Date`. A wait must still end as soon as the test clock has advanced by its length. */
const toleranceInTestsMs = 2;
/** Up to this, a difference between the clocks of two machines may only be the latency of a response. */
const latencyMs = 2000;

/** Follows the wall clock (`Date.now()`) and the skips of tests, but does not move if somebody sets the wall clock. */
export class Clock {
  /** The wall time at which the monotonic clock began. */
  #origin = Date.now() - performance.now();
  /** How far the log is ahead of this clock, at least. */
  #skew;
  /**
   * Undefined if the reading has no `clock`.
   * @type {number | undefined}
   */
  #nodesAheadAtReadingMs;
  /**
   * Undefined unless the cluster has a test clock.
   * @type {number | undefined}
   */
  #skippedAtReadingMs;
  #skippedSinceMs = 0;
  /**
   * Undefined without a claim.
   * @type {Stamp | undefined}
   */
  stamp;

  /**
   * @param {Reading} [reading]
   * @param {number} [ageMs] how old the reading can be at most
   */
  constructor({ now, clock, leaps, skippedMs } = {}, ageMs = 0) {
    this.#skippedAtReadingMs = skippedMs;
    this.#skew = now === undefined ? 0 : now - Date.now();
    if (clock !== undefined) this.#nodesAheadAtReadingMs = clock - Date.now();
    // The log has moved on while the reading was on its way, so the true skew is between `#skew` and this. The writer
    // of a wait uses the largest, and its reader the smallest, so that the wait ends rather late than early.
    const largestSkew = this.#skew + Math.ceil(Math.max(ageMs, 0));
    if (leaps !== undefined) this.stamp = { skew: largestSkew, leaps };
  }

  /** Whether a test can move the time of the cluster. */
  get canSkip() {
    return this.#skippedAtReadingMs !== undefined;
  }

  /**
   * Moves this clock as far as the cluster's.
   * @param {number} skippedMs how far tests have advanced the cluster's clock in total
   */
  skipTo(skippedMs) {
    this.#skippedSinceMs = Math.max(this.#skippedSinceMs, skippedMs - (this.#skippedAtReadingMs ?? 0));
  }

  now() {
    return this.fromWall(Date.now());
  }

  /**
   * Converts a time of the host's present wall clock.
   * @param {number} time
   */
  fromWall(time) {
    return time + this.#skippedSinceMs + this.#wallSetBackMs();
  }

  /** Returns how far somebody has set the wall clock back since this clock was created. */
  #wallSetBackMs() {
    const setBackMs = this.#origin + performance.now() - Date.now();
    const tolerance = this.canSkip ? toleranceInTestsMs : toleranceMs;
    return Math.abs(setBackMs) > tolerance ? Math.floor(setBackMs) : 0;
  }

  /**
   * Returns the time at which a duration from now has surely passed. It adds a millisecond, because `now` rounds down.
   * @param {number} ms
   */
  after(ms) {
    return Math.min(this.now() + (ms > 0 ? Math.ceil(ms) + 1 : 0), Number.MAX_SAFE_INTEGER);
  }

  /**
   * Converts a time of this clock to the time of the log.
   * @param {number} time
   */
  toLog(time) {
    return time + this.#skew;
  }

  /**
   * Converts a time of the log to this clock.
   * @param {number} time
   */
  fromLog(time) {
    return time - this.#skew;
  }

  /**
   * Converts the end of a wait that any host has stored to this clock, as in the example at the top.
   * @param {number} until
   * @param {Stamp | undefined} stamp
   */
  fromRecord(until, stamp) {
    if (!stamp || !this.stamp) return until;
    const aheadOfWriterMs = stamp.skew - this.#skew; // -3 s in the example
    if (aheadOfWriterMs < 0) {
      // B would also have a skew of 8 s if its clock agreed with A's, and the log had leaped 3 s. Its sleep would then
      // end too early. So count only the part that leaps do not explain.
      const leapedSinceMs = Math.max(0, this.stamp.leaps - stamp.leaps);
      return until + Math.min(0, aheadOfWriterMs + leapedSinceMs);
    }
    return until + aheadOfWriterMs;
  }

  /**
   * Converts the expiry of an interrupt to the clock of the nodes. It never makes the expiry earlier, because that
   * clock may be the wrong one.
   * @param {string | undefined} expiresAt in ISO 8601
   */
  expiry(expiresAt) {
    const shiftMs = this.#nodesAheadOfWallMs();
    const converted = new Date(Date.parse(expiresAt ?? "") + shiftMs);
    // A small shift may only be latency. A missing or invalid `expiresAt` is returned as it is.
    const needsShift = shiftMs > latencyMs || this.#skippedSinceMs > 0;
    return needsShift && !Number.isNaN(converted.getTime()) ? converted.toISOString() : expiresAt;
  }

  /** Returns how far the nodes are ahead of the wall clock now. If no node has said so, only skips count. */
  #nodesAheadOfWallMs() {
    if (this.#nodesAheadAtReadingMs === undefined) return this.#skippedSinceMs;
    return this.#nodesAheadAtReadingMs + this.#skippedSinceMs + this.#wallSetBackMs();
  }
}
