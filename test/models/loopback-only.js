// Some libraries call out by themselves. After this module has loaded, such a request fails, and does not leave the
// machine. A host in a process of its own loads it with --import.
const { fetch } = globalThis;

/** The other hosts that a library has tried to reach. */
export const foreignHosts = [];
export const originalFetch = fetch;

globalThis.fetch = (input, init) => {
  const { hostname, protocol } = new URL(input.url ?? input);
  if (hostname === "127.0.0.1" || protocol === "data:") return fetch(input, init);
  foreignHosts.push(hostname);
  return Promise.reject(new Error(`${foreignHosts.length} requests to other hosts`));
};
