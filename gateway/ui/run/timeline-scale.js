// The horizontal scale of the timeline. A long silence is drawn short, because otherwise an hour without an event would
// squeeze a busy minute into a line.

/** @typedef {{from: number, to: number, x: number, width: number, silent: boolean}} Period a part of the scale */

/** A time without events is a silence if it lasts at least this many ms, and at least this share of the whole time. */
const minSilenceMs = 1500;
const minSilenceShare = 0.04;

export class Scale {
  /**
   * @param {{startedAt: number, lastAt: number}[]} activity the bursts of events, in order. Each has the times of its
   *   first and its last event
   * @param {number} until the end of the scale, if that is after the last event
   * @param {number} width in pixels
   */
  constructor(activity, until, width) {
    this.width = width;
    this.from = activity[0].startedAt;
    this.to = Math.max(until, activity.at(-1)?.lastAt ?? 0);
    const totalMs = this.to - this.from || 1;
    /** @type {{from: number, to: number}[]} */
    const silences = [];
    activity.forEach((a, i) => {
      const next = activity[i + 1]?.startedAt ?? this.to;
      if (next - a.lastAt >= Math.max(minSilenceMs, minSilenceShare * totalMs))
        silences.push({ from: a.lastAt, to: next });
    });
    const silentMs = silences.reduce((sum, s) => sum + s.to - s.from, 0);
    const busyMs = totalMs - silentMs || 1;
    // Together, the silences get their share of the time as their share of the width, but at most 35 %. If the run was
    // busy for only two seconds or less, they get at most 60 %.
    const silentShare = Math.min(silentMs / totalMs, busyMs > 2000 ? 0.35 : 0.6);
    // They divide that width by the square roots of their durations: a silence four times as long is twice as wide.
    const sumOfRoots = silences.reduce((sum, s) => sum + Math.sqrt(s.to - s.from), 0);
    /** @type {Period[]} */
    this.periods = [];
    let time = this.from;
    let x = 0;
    const add = (/** @type {number} */ to, /** @type {number} */ w, /** @type {boolean} */ isSilent) => {
      this.periods.push({ from: time, to, x, width: w, silent: isSilent });
      time = to;
      x += w;
    };
    for (const s of silences) {
      add(s.from, ((1 - silentShare) * width * (s.from - time)) / busyMs, false);
      add(s.to, (silentShare * width * Math.sqrt(s.to - s.from)) / sumOfRoots, true);
    }
    add(this.to, Math.max(0, width - x), false);
  }

  /** The silent periods. */
  get silences() {
    return this.periods.filter((s) => s.silent);
  }

  /**
   * @param {number} time
   * @returns {number} pixels from the left
   */
  x(time) {
    const s = this.periods.find((s) => time <= s.to) ?? this.periods[this.periods.length - 1];
    const part = s.to > s.from ? (time - s.from) / (s.to - s.from) : 1;
    return Math.max(0, Math.min(this.width, s.x + part * s.width));
  }

  /**
   * @param {number} x pixels from the left
   * @returns {number} the time there
   */
  time(x) {
    const s = this.periods.find((s) => x <= s.x + s.width) ?? this.periods[this.periods.length - 1];
    return s.from + (s.width ? (x - s.x) / s.width : 0) * (s.to - s.from);
  }
}
