// Table cells that the lists of runs and of threads share: title, agent, tool calls and tokens. Also `figure`, a
// headline number for the statistics and the archive's status.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { stripControls } from "./text/safe-html.js";
import { briefId, number, short } from "./text/format.js";
import { incompleteTokens } from "./incomplete-tokens.js";
import { tokensInWords } from "./token-counts.js";

/** @import { Drawn, Summary } from "./types.d.ts" */
/** @import { Owner } from "./incomplete-tokens.js" */

/**
 * The first cell of a row: the title if there is one, and the id.
 * @param {string} href
 * @param {string} id
 * @param {{title?: string} | undefined} summary
 * @param {Drawn} [beside] follows the id
 */
export function titleCell(href, id, summary, beside = nothing) {
  const title = stripControls(summary?.title ?? "").trim();
  const titleLink = title ? html`<a class="title" href=${href} title=${title} dir="auto">${title}</a>` : nothing;
  return html`<td class="named">${titleLink}<a class="id" href=${href} title=${id}>${briefId(id)}</a>${beside}</td>`;
}

/** @param {string | undefined} agent */
export const agentCell = (agent) =>
  agent
    ? html`<td class="ids agent"><a href="/ui/?${new URLSearchParams({ agent })}" aria-label="agent ${agent}"
      title="All runs of ${agent}">${agent}</a></td>`
    : html`<td class="none dim">–</td>`;

/** The heads of the columns that summaryCells fills. */
export const summaryHeads = html`<th scope="col" class="number wide">Tool calls</th><th scope="col"
  class="number wide">Tokens in / out</th>`;

const none = html`<span class="dim">–</span>`;

/** @param {Summary | undefined} s */
function toolCallCount(s) {
  if (!s?.toolCalls) return none;
  const failed = s.failedToolCalls ? html`<span class="bad">${number(s.failedToolCalls)} failed</span> of ` : nothing;
  return html`${failed}${number(s.toolCalls)}`;
}

/**
 * @param {Summary | undefined} s
 * @param {Owner} owner
 */
function tokenCount(s, owner) {
  if (!s?.inputTokens && !s?.outputTokens) return s?.tokensIncomplete ? incompleteTokens("unknown", owner) : none;
  const cached = s.cachedInputTokens ? html`<span class="below">${short(s.cachedInputTokens)} cached</span>` : nothing;
  const text = `${short(s.inputTokens)} / ${short(s.outputTokens)}`;
  if (s.tokensIncomplete) return html`${incompleteTokens(`≥ ${text}`, owner)}${cached}`;
  return html`<span title=${tokensInWords([s])}>${text}</span>${cached}`;
}

/**
 * @param {Summary | undefined} s
 * @param {Owner} owner the run or the thread of the summary
 */
export const summaryCells = (s, owner) => html`
  <td class="number wide">${toolCallCount(s)}</td>
  <td class="number wide">${tokenCount(s, owner)}</td>`;

/**
 * A large number with its name, for a list of the class "figures".
 * @param {string} name
 * @param {unknown} value
 */
export const figure = (name, value) => html`<div data-figure=${name}><dt>${name}</dt><dd>${value}</dd></div>`;
