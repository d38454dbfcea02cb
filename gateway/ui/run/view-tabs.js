// The tabs of the run view: which ones a run has, their buttons, and the content of the chosen one. On a narrow screen,
// the transcript is a tab too. On a wide one, it stands beside the panel.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { number } from "../text/format.js";
import { childrenTable } from "./related-runs.js";
import { tabs } from "./keyboard-shortcuts.js";
import { jsonPanel, statePanel, toolsPanel } from "./tab-panels.js";

/** @import { Step } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */
/** @import { RunView } from "./view-controller.js" */

/**
 * Returns the chosen tab, and the tab whose content is in the panel. The panel never shows the transcript.
 * @param {RunView} view
 * @param {boolean} isSilentJob the run has no messages
 */
export function chooseTab(view, isSilentJob) {
  const keys = visibleTabs(view).map(([key]) => key);
  const [, firstPanel] = keys; // the first tab is always the transcript
  const defaultTab = view.narrow && !isSilentJob ? "transcript" : firstPanel;
  const tab = keys.includes(view.tab) ? view.tab : defaultTab;
  return { tab, panelTab: tab === "transcript" ? firstPanel : tab };
}

/**
 * Returns entries such as `["steps", ["Steps", "p"]]`: the id of a tab, its label, and its keyboard shortcut.
 * @param {RunView} view
 */
const visibleTabs = (view) => Object.entries(tabs).filter(([key]) => key !== "steps" || view.steps.steps.length > 0);

/**
 * @param {RunView} view
 * @param {string} tab the chosen one
 * @param {{[tab: string]: number}} counts the numbers beside the names
 */
export function tabButtons(view, tab, counts) {
  return visibleTabs(view).map(([key, [name]]) => {
    const badge = key in counts ? html` <small>${number(counts[key])}</small>` : nothing;
    return html`<button role="tab" id="tab-${key}" data-tab=${key} aria-selected=${String(key === tab)}
      aria-controls="panel" tabindex=${key === tab ? 0 : -1} @click=${() => view.open(key)}
        @keydown=${nextTab}>${name}${badge}</button>`;
  });
}

/**
 * The arrow keys move between tabs, as in other tab lists.
 * @param {KeyboardEvent} e
 */
function nextTab(e) {
  const step = { ArrowLeft: "previousElementSibling", ArrowRight: "nextElementSibling" }[e.key];
  if (!step) return;
  e.stopPropagation();
  e.preventDefault();
  const next = /** @type {any} */ (e.currentTarget)[step];
  next?.focus();
  next?.click();
}

/**
 * Draws the content of a tab. `want(key)` returns the last loaded value, and starts a request if the key is new. So the
 * constant key "" loads a value once.
 * @param {RunView} view
 * @param {string} tab
 * @param {Moment} moment
 * @param {Step[]} steps at that moment
 * @param {number} now
 */
export function panel(view, tab, moment, steps, now) {
  switch (tab) {
    case "steps":
      return html`${childrenTable(view.id, view.data.children.want(""), now, view.at === null)}${view.tree.panel({
        steps,
        omitted: view.steps.stepsOmitted ?? 0,
        told: view.steps.told, // the instructions that the models got
        tools: callsOfSteps(view),
        retryOf: view.run.retryOf,
        outline: view.outline,
        now,
        find: view.find,
        picked: view.step,
        pick: (name) => view.openStep(name),
        retry: (step, label) => view.retry.from(view.run, step, label),
      })}`;
    case "state":
      return statePanel(view.data.state.want(moment.offset));
    case "events":
      return view.events.panel(moment.offset, view.tail);
    case "run":
      return jsonPanel(view.data.record.want(moment.offset));
    default:
      return html`${childrenTable(view.id, view.data.children.want(""), now, view.at === null)}${toolsPanel(view.calls.shown, moment.run, view.find, now)}`;
  }
}

/**
 * The tool calls to which steps can belong. After an approval or a retry, a step can execute a call of an earlier run.
 * @param {RunView} view
 */
export const callsOfSteps = (view) => [...(view.earlierCalls ?? []), ...view.tools];
