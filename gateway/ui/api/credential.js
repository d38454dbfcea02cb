// The sign-in for a cluster with access control. The key or ticket is stored for this browser tab only. It is never
// part of a URL, and it is gone when the tab is closed. A ticket is a short-lived credential with a part of a key's
// permissions.
import { html, nothing } from "../libraries/lit-html/lit-html.js";

/** @import { Problem } from "./request.js" */

const storageKey = "runlog.credential";

/** The credential with which this page was loaded. A page never uses another one, so that it cannot mix their data. */
const ofPage = sessionStorage.getItem(storageKey);

/** Reports whether the user has signed in or out since this page was loaded. */
export const hasCredentialChanged = () => sessionStorage.getItem(storageKey) !== ofPage;

/**
 * Returns the headers that authorize a request.
 * @returns {{authorization?: string}}
 */
export function authorization() {
  return ofPage ? { authorization: `Bearer ${ofPage}` } : {};
}

const reasons = /** @type {{[reason: string]: string}} */ ({
  expired: "Your key or ticket has expired.",
  invalid: "The cluster does not accept this key or ticket.",
});

/**
 * The form in which the user enters a key or a ticket.
 * @param {Problem} problem
 */
export function signIn(problem) {
  const why = ofPage ? (reasons[problem.body?.reason] ?? problem.message) : undefined;
  return html`<form class="sign-in" @submit=${storeCredential}>
    <h1>Sign in</h1>
    <p>This cluster has access control. Enter a key, or a ticket that somebody made for you.</p>
    ${why ? html`<p class="bad" role="alert">${why}</p>` : nothing}
    <label>Key or ticket <input type="password" name="credential" autocomplete="off" spellcheck="false" required
      autofocus @input=${checkCharacters}></label>
    <button class="primary">Sign in</button>
    <p class="dim">It stays in this tab until you close it.</p>
  </form>`;
}

/** The button that removes the stored key or ticket, so that the sign-in form appears again. */
export function signOut() {
  const removeCredential = () => {
    sessionStorage.removeItem(storageKey);
    location.reload();
  };
  return html`<button class="quiet" @click=${removeCredential}>Sign out</button>`;
}

/**
 * A browser cannot send other characters than those of ASCII as a credential. A word processor adds them to a copied key.
 * @param {Event} e
 */
function checkCharacters(e) {
  const input = /** @type {HTMLInputElement} */ (e.target);
  const [wrong] = input.value.trim().match(/[^!-~]/u) ?? [];
  const code = wrong?.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0");
  input.setCustomValidity(
    wrong ? `No key or ticket has the character ${wrong} (U+${code}). Copy it without quotes and spaces.` : "",
  );
}

/** @param {SubmitEvent} e */
function storeCredential(e) {
  e.preventDefault();
  const credential = new FormData(/** @type {HTMLFormElement} */ (e.target)).get("credential");
  sessionStorage.setItem(storageKey, String(credential).trim());
  location.reload();
}
