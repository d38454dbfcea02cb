// A page shows nothing that was loaded with another credential, or with one that the cluster no longer accepts. Two
// things could keep such data on the screen. The browser restores a page from its back/forward cache, after the user has
// signed out. And a page whose data does not change sends no request that could fail.
import { authorization, hasCredentialChanged } from "./credential.js";
import { get, Problem } from "./request.js";

const checkEveryMs = 3000;

/**
 * Watches the credential of this page.
 * @param {HTMLElement} root has all that the page shows
 * @param {(problem: Problem) => void} onRejected must remove the page's data before it returns
 */
export function watchCredential(root, onRejected) {
  let isRejected = false;

  /** Returns false if the node has not responded. */
  async function check() {
    if (isRejected || !authorization().authorization) return true;
    try {
      await get("/v1/access", AbortSignal.timeout(2 * checkEveryMs));
    } catch (error) {
      if (!(error instanceof Problem) || error.status !== 401) return false;
      isRejected = true;
      onRejected(error);
    }
    return true;
  }

  // The browser draws a restored page before it runs a script. So the page is hidden when the user leaves it.
  addEventListener("pagehide", () => {
    if (authorization().authorization) root.style.opacity = "0";
  });
  addEventListener("pageshow", async ({ persisted }) => {
    if (!persisted) return;
    if (!hasCredentialChanged() && (await check())) return void root.style.removeProperty("opacity");
    root.remove();
    document.title = "runlog";
    location.reload();
  });

  const checkIfShown = () => document.hidden || check();
  document.addEventListener("visibilitychange", checkIfShown);
  setInterval(checkIfShown, checkEveryMs);
}
