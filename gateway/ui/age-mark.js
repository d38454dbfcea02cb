// Says how current a page is: a mark in the header, and a warning while the page is stale.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { NoResponse, Problem } from "./api/request.js";
import { clock, roughly } from "./text/format.js";

/** @import { Age } from "./api/freshness.js" */

const minute = 60_000;

/** @param {Age} age */
export function ageText({ state, asOf }) {
  if (state === "live") return "live";
  if (asOf === undefined) return state === "stale" ? "stale" : "";
  const ms = Date.now() - asOf;
  if (state === "snapshot") return ms < minute ? "loaded just now" : `loaded ${roughly(ms)} ago`;
  return `${state === "stale" ? "stale, " : ""}${roughly(ms)} old`;
}

/** @param {Age} age */
export function ageMark(age) {
  const hint = age.state === "snapshot" ? ". The page does not follow changes" : "";
  const title = age.asOf === undefined ? nothing : `As of ${clock(age.asOf)}${hint}`;
  return html`<span class="age" data-age=${age.state} title=${title}>${ageText(age)}</span>`;
}

/**
 * It lies over the page, so that no button moves when it appears.
 * @param {Age} age
 */
export function staleWarning({ state, asOf, error }) {
  if (state !== "stale") return nothing;
  const effect = asOf === undefined ? "The page may lack changes." : `The page shows the state of ${clock(asOf)}.`;
  return html`<p class="stale" role="alert"><b>${cause(error)}</b> ${effect} It tries again.</p>`;
}

/** @param {unknown} error */
function cause(error) {
  if (error instanceof Problem && error.code === "unavailable") return "The node has no leader, or is too far behind.";
  if (error instanceof Problem) return `The node cannot give current data: ${error.message.replace(/\.$/, "")}.`;
  return error instanceof NoResponse ? error.message : `A load has failed: ${Object(error).message}.`;
}
