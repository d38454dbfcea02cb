// Follows only the redirects that leave a request unchanged. `fetch` would resend a POST as a GET, or drop its
// credential.
/** @import { HttpResponse } from "./nodejs-http.js" */

const maxRedirects = 5;

/**
 * Returns the response at the end of some redirects, or the first redirect that would change the request.
 * @param {HttpResponse} response the first one
 * @param {string} url
 * @param {import("./nodejs-http.js").Request} request
 * @param {(url: string, redirect: "manual" | "follow") => Promise<Response>} send sends the request again
 * @returns {Promise<HttpResponse>}
 */
export async function followRedirects(response, url, { method = "GET", headers, upload }, send) {
  const statuses = followedStatuses(method, upload !== undefined);
  let from = new URL(url);
  for (let count = 0; count < maxRedirects && statuses.includes(response.status); count++) {
    const location = response.headers.get("Location");
    if (location === null) break;
    const to = new URL(location, from);
    const losesCredential = hasCredential(headers) && to.origin !== from.origin;
    if (!/^https?:$/.test(to.protocol) || losesCredential) break;
    // Discard the body of the redirect, which frees its connection.
    response.body
      ?.getReader()
      .cancel()
      .catch(() => {});
    from = to;
    response = await send(to.href, "manual");
  }
  return response;
}

/**
 * Returns the statuses of the redirects that keep the method and the body. An upload cannot be sent again.
 * @param {string} method
 * @param {boolean} isUpload
 */
function followedStatuses(method, isUpload) {
  if (method === "GET") return [301, 302, 303, 307, 308];
  return isUpload ? [] : [307, 308];
}

/**
 * Reports whether a browser may follow the redirect of an address. A browser hides the status of a redirect. So this
 * sends the request's method to a route that only accepts GET. The status 405 shows that the redirect has kept the
 * method.
 * @param {string} base
 * @param {import("./nodejs-http.js").Request} request
 * @param {AbortSignal} signal
 * @param {typeof globalThis.fetch} fetch
 */
export async function redirectKeepsRequests(base, { method = "GET", headers }, signal, fetch) {
  if (method === "GET") return true;
  const { redirected, status, url } = await fetch(`${base}/v1/access`, { method, headers, signal }).catch(() =>
    Response.error(),
  );
  return redirected && status === 405 && (!hasCredential(headers) || new URL(url).origin === new URL(base).origin);
}

/** @param {Record<string, string>} headers */
const hasCredential = (headers) => Object.keys(headers).some((name) => /^((proxy-)?authorization|cookie)$/i.test(name));
