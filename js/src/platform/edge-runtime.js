/**
 * Whether timers and requests end with the incoming request that has made them. Runs of different requests then can
 * share none.
 */
export const isBoundToRequests = () => globalThis.navigator?.userAgent === "Cloudflare-Workers";
