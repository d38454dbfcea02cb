// Buttons that copy a text, for example the command that prints what the web UI shows.
import { html } from "./libraries/lit-html/lit-html.js";
import { authorization } from "./api/credential.js";

/**
 * Quotes a text for a POSIX shell: it's becomes 'it'\''s'.
 * @param {string} text
 */
const quote = (text) => `'${text.replaceAll("'", `'\\''`)}'`;

/**
 * Returns a shell command for a request. It never contains the key or ticket of the web UI, but the name of a variable.
 * @param {string} path
 * @param {string} [body]
 */
export function curl(path, body) {
  const access = authorization().authorization ? ` -H "Authorization: Bearer $RUNLOG_KEY"` : "";
  return `curl -s${access} ${quote(location.origin + path)}${body === undefined ? "" : ` -d ${quote(body)}`}`;
}

/**
 * A button that copies the command for a request.
 * @param {() => string} command
 */
export const copyCurl = (command) => {
  const keyHint = authorization().authorization ? ". It reads your key from the variable RUNLOG_KEY" : "";
  return html`<button type="button" class="quiet" title="Copies a command that prints this as JSON${keyHint}"
    @click=${(/** @type {MouseEvent} */ e) => copy(e, command())}>Copy curl</button>`;
};

/**
 * A button that copies any text.
 * @param {string} name
 * @param {() => string} text
 */
export const copyText = (name, text) =>
  html`<button type="button" class="quiet" @click=${(/** @type {MouseEvent} */ e) => copy(e, text())}>${name}</button>`;

/**
 * Copies a text, and lets the clicked button say "Copied" for a moment.
 * @param {MouseEvent} e
 * @param {string} text
 */
async function copy(e, text) {
  const button = /** @type {HTMLElement} */ (e.currentTarget);
  // Only the text node is changed, because lit-html keeps its markers among the children of the button.
  const label = [...button.childNodes].find((node) => node instanceof Text);
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    prompt("Copy this:", text); // browsers give the clipboard only to pages of localhost and of https
    return;
  }
  if (!label || label.nodeValue === "Copied") return;
  const name = label.nodeValue;
  label.nodeValue = "Copied";
  setTimeout(() => {
    label.nodeValue = name;
  }, 1200);
}
