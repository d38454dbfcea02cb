// Numbers, times and durations in words.
import { html } from "../libraries/lit-html/lit-html.js";

const second = 1000;
const minute = 60 * second;
const hour = 60 * minute;
const day = 24 * hour;

/**
 * A duration with two units: "2 min 13 s".
 * @param {number} ms
 */
export function duration(ms) {
  if (ms < second) return `${Math.round(ms)} ms`;
  if (ms < 10 * second) return `${(ms / second).toFixed(1)} s`;
  if (ms < minute) return `${Math.floor(ms / second)} s`;
  if (ms < hour) return `${Math.floor(ms / minute)} min ${Math.floor(ms / second) % 60} s`;
  if (ms < 2 * day) return `${Math.floor(ms / hour)} h ${Math.floor(ms / minute) % 60} min`;
  return `${Math.floor(ms / day)} days`;
}

/**
 * A duration that somebody has chosen, without a second unit of 0: "24 h".
 * @param {number} ms
 */
export const roundDuration = (ms) => duration(ms).replace(/\.0| 0 \w+$/, "");

/**
 * A duration that counts up, in whole seconds.
 * @param {number} ms
 */
export const counting = (ms) => (ms < minute ? `${Math.max(0, Math.floor(ms / second))} s` : duration(ms));

/**
 * A duration with one unit: "2 min".
 * @param {number} ms
 */
export function roughly(ms) {
  if (ms < minute) return `${Math.max(0, Math.floor(ms / second))} s`;
  if (ms < hour) return `${Math.floor(ms / minute)} min`;
  if (ms < 2 * day) return `${Math.floor(ms / hour)} h`;
  return `${Math.floor(ms / day)} days`;
}

/**
 * How long ago something was, with the exact time as a tooltip.
 * @param {number} time in ms since 1970
 */
export function ago(time) {
  const past = Date.now() - time;
  const date = new Date(time);
  return html`<time datetime=${date.toISOString()}
    title=${date.toLocaleString()}>${past < 1500 ? "now" : `${roughly(past)} ago`}</time>`;
}

/**
 * The time of day: "17:04:31".
 * @param {number} time in ms since 1970
 */
export const clock = (time) => new Date(time).toLocaleTimeString("en-GB");

/**
 * The time of day with milliseconds.
 * @param {number} time in ms since 1970
 */
export const exactClock = (time) => `${clock(time)}.${String(Math.floor(time) % 1000).padStart(3, "0")}`;

/**
 * A day and a time: "26 Dec 2026, 17:04".
 * @param {number} time in ms since 1970
 */
export const dateAndTime = (time) =>
  new Date(time).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });

/** @param {number} n */
export const number = (n) => n.toLocaleString("en");

/**
 * A number that can be large, rounded from 100,000 on: "1.25M".
 * @param {number} n
 */
export const short = (n) =>
  n < 100_000 ? number(n) : n.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 });

/**
 * A part of a whole: "0.4 %", "12 %".
 * @param {number} part
 * @param {number} whole
 */
export const percent = (part, whole) =>
  `${((100 * part) / whole).toLocaleString("en", { maximumSignificantDigits: 2 })} %`;

/**
 * A size: "1.5 GiB".
 * @param {number} n
 */
export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, n)) / 10));
  return power === 0 ? `${n} B` : `${(n / 1024 ** power).toFixed(1)} ${" KMGT"[power]}iB`;
}

/**
 * A number of things: "1 event", "2 events".
 * @param {number} n
 * @param {string} thing
 * @param {string} [things]
 */
export const count = (n, thing, things = thing + "s") => `${number(n)} ${n === 1 ? thing : things}`;

/** @param {string} status */
export const pill = (status) => html`<span class="pill" data-status=${status}>${status}</span>`;

/**
 * The number of an epoch, in the colour that the timeline gives it. It shows only the last nine digits, which count the
 * run's leases. Higher digits change after a restore, or when the cluster lets ids be used again.
 * @param {number} epoch
 */
export const epochMark = (epoch) =>
  html`<span class="epoch" data-colour=${epochColour(epoch)} title="epoch ${epoch}">${epoch % 1e9}</span>`;

/**
 * Returns one of five colours, from 0 to 4. Epoch 1 gets the colour 0.
 * @param {number} epoch
 */
export const epochColour = (epoch) => (epoch + 4) % 5;

/**
 * Shortens a text of the timeline to a width in pixels.
 * @param {string} text
 * @param {number} width
 */
export function shortened(text, width) {
  // A character is about 6.7 pixels wide, and 9 pixels are padding.
  const fits = Math.floor((width - 9) / 6.7);
  if (fits >= text.length) return text;
  return fits > 4 ? text.slice(0, fits - 1) + "…" : "";
}

/**
 * An id for a list. Of a UUID it keeps both ends, because some kinds begin with the time.
 * @param {string} id
 */
export const briefId = (id) => id.replace(/([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{8}([0-9a-f]{4})/gi, "$1…$2");
