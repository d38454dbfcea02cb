// Follows only the redirects that leave a request as it is. `fetch` would repeat a POST as a GET, or without its credential.

const maxRedirects = 5;

/**
 * followed returns the answer at the end of some redirects, or the first redirect that would change the request.
 * @param {import("./node-http.js").Answer & { type?: string }} answer the first one
 * @param {string} url
 * @param {import("./node-http.js").Request} request
 * @param {(url: string, redirect: "manual" | "follow") => Promise<Response>} send sends the request again
 * @returns {Promise<import("./node-http.js").Answer>}
 */
export async function followed(answer, url, { method = "GET", headers, upload }, send) {
  if (answer.type === "opaqueredirect") return method === "GET" ? send(url, "follow") : answer; // a browser hides the status
  const statuses = method === "GET" ? [301, 302, 303, 307, 308] : upload ? [] : [307, 308];
  const hasCredential = Object.keys(headers).some((name) => /^((proxy-)?authorization|cookie)$/i.test(name));
  for (let from = new URL(url), left = maxRedirects; left > 0 && statuses.includes(answer.status); left--) {
    const location = answer.headers.get("Location");
    const to = location === null ? undefined : new URL(location, from);
    if (!to || !/^https?:$/.test(to.protocol) || (hasCredential && to.origin !== from.origin)) break;
    answer.body?.getReader().cancel().catch(() => {});
    answer = await send((from = to).href, "manual");
  }
  return answer;
}
