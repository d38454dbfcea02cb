// A page shows nothing that was loaded with another credential, or with one that the cluster no longer accepts. An open
// page notices that with its next check of the node. But the browser can also restore a page from its back/forward
// cache, after the user has signed out.
import { authorization, hasCredentialChanged } from "./credential.js";
import { checkNode } from "./request.js";

/**
 * Shows a restored page only if its credential is still valid. Otherwise it loads the page again.
 * @param {HTMLElement} root has all that the page shows
 */
export function guardRestoredPage(root) {
  const isAccepted = async () =>
    !authorization().authorization ||
    checkNode().then(
      () => true,
      () => false,
    );

  // The browser draws a restored page before it runs a script. So the page is hidden when the user leaves it.
  addEventListener("pagehide", () => {
    if (authorization().authorization) root.style.opacity = "0";
  });
  addEventListener("pageshow", async ({ persisted }) => {
    if (!persisted) return;
    if (!hasCredentialChanged() && (await isAccepted())) return void root.style.removeProperty("opacity");
    root.remove();
    document.title = "runlog";
    location.reload();
  });
}
