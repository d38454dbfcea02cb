/**
 * Reports whether timers and outgoing requests end with the incoming request that has started them, as in Cloudflare
 * Workers. The runs of different incoming requests then cannot share them.
 */
export const isBoundToRequests = () => globalThis.navigator?.userAgent === "Cloudflare-Workers";
