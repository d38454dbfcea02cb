// The clock for the sleeps and timeouts of a run. A wait can begin on one host and end on another, and their clocks can
// differ from each other and from the time of the log. This module converts between these times. In tests, it also
// follows the cluster's test clock.
//
// Three times occur here. The wall time is `Date.now()`, which somebody can set. "This clock" is the wall time without
// such changes. The time of the log is the one that the cluster gives to events. It can jump forward (a "leap") after a
// time without a leader.

/**
 * @typedef {Object} Reading what the response to a claim says about time. An older node sends only `now`
 * @property {number} [now] the time of the log
 * @property {number} [clock] the time that a majority of the nodes has reached
 * @property {number} [leaps] how far `now` has moved while no leader measured it
 * @property {number} [skippedMs] how far tests have moved `now`. Only a temporary node sends it
 * @typedef {{ skew: number, leaps: number }} Stamp the field `clock` of a step record. It relates the record's `until`,
 *   which is a time of its host, to the time of the log
 */

/** A larger difference between the wall clock and the monotonic one means that somebody has set the wall clock. */
const toleranceMs = 1000;
/** A test can freeze `Date`. A wait must still end as soon as the test clock has advanced by its length. */
const toleranceInTestsMs = 2;
/** Up to this, a difference between the clocks of two machines may only be the latency of a response. */
const latencyMs = 2000;

/**
 * The time of the waits of a run on this host, in milliseconds since 1970. Setting the host's clock does not move it.
 */
export class Clock {
  /** The wall time at which the monotonic clock began. */
  #origin = Date.now() - performance.now();
  /** How far the log is ahead of this clock, at least. */
  #skew;
  /**
   * How far the clocks of the nodes are ahead of this one.
   * @type {number | undefined}
   */
  #nodesAheadMs;
  /**
   * How far tests had advanced the cluster's clock at the time of the reading.
   * @type {number | undefined}
   */
  #skippedBefore;
  /** How far tests have advanced this clock since then. */
  #skipped = 0;
  /**
   * What goes into each record with `until`.
   * @type {Stamp | undefined}
   */
  stamp;

  /**
   * @param {Reading} [reading]
   * @param {number} [ageMs] how old the reading can be at most
   */
  constructor({ now, clock, leaps, skippedMs } = {}, ageMs = 0) {
    this.#skippedBefore = skippedMs;
    this.#skew = now === undefined ? 0 : now - Date.now();
    if (clock !== undefined) this.#nodesAheadMs = clock - Date.now();
    // The reading can be `ageMs` old, so the stamp has the largest possible skew, while `#skew` is the smallest. A wait
    // that `fromRecord` converts with the two then ends rather late than early.
    if (leaps !== undefined) this.stamp = { skew: this.#skew + Math.ceil(Math.max(ageMs, 0)), leaps };
  }

  /** Whether a test can move the time of the cluster. */
  get canSkip() {
    return this.#skippedBefore !== undefined;
  }

  /**
   * Moves this clock as far as the cluster's.
   * @param {number} skippedMs how far tests have advanced the cluster's clock in total
   */
  skipTo(skippedMs) {
    this.#skipped = Math.max(this.#skipped, skippedMs - (this.#skippedBefore ?? 0));
  }

  now() {
    return this.fromWall(Date.now());
  }

  /**
   * Converts a time of the host's present wall clock.
   * @param {number} time
   */
  fromWall(time) {
    // How far somebody has set the wall clock back since this clock was created.
    const setBackMs = this.#origin + performance.now() - Date.now();
    const tolerance = this.canSkip ? toleranceInTestsMs : toleranceMs;
    const correction = Math.abs(setBackMs) > tolerance ? Math.floor(setBackMs) : 0;
    return time + this.#skipped + correction;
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
   * Converts the `until` that any host has stored to this clock.
   *
   * `shift` is the difference between this clock and that of the host that has stored the record. If this clock is 3 s
   * behind, `shift` is -3 s, and is added to `until`. But `shift` is also -3 s if both clocks agree, and the time of
   * the log has leaped 3 s since. Adding it would then end the wait too early. So a negative `shift` counts only as far
   * as leaps do not explain it.
   * @param {number} until
   * @param {Stamp | undefined} stamp
   */
  fromRecord(until, stamp) {
    // A host has no stamp without a claim, or with an older node. The time then cannot be converted.
    if (!stamp || !this.stamp) return until;
    // How far this clock is ahead of the clock that has written the record, measured against the time of the log.
    const shift = stamp.skew - this.#skew;
    if (shift < 0) {
      const leapsSince = Math.max(0, this.stamp.leaps - stamp.leaps);
      return until + Math.min(0, shift + leapsSince);
    }
    return until + shift;
  }

  /**
   * Converts the expiry of an interrupt to the clock of the nodes. It never makes the expiry earlier, because that
   * clock may be the wrong one.
   * @param {string | undefined} expiresAt in ISO 8601
   */
  expiry(expiresAt) {
    // How far the nodes are ahead of the wall clock. If a node has not said so, only the test clock counts. `fromWall`
    // only adds an amount, so it also works on a difference: it adds the skips of tests, and the changes of the wall
    // clock since the reading.
    const shiftMs = this.#nodesAheadMs === undefined ? this.#skipped : this.fromWall(this.#nodesAheadMs);
    const converted = new Date(Date.parse(expiresAt ?? "") + shiftMs);
    // A small shift may only be latency. A missing or invalid `expiresAt` is returned as it is.
    const needsShift = shiftMs > latencyMs || this.#skipped > 0;
    return needsShift && !Number.isNaN(converted.getTime()) ? converted.toISOString() : expiresAt;
  }
}
