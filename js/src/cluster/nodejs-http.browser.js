// A bundler for browsers takes this file in place of nodejs-http.js, as the field `browser` of package.json tells it.
// A browser always uses `fetch`, so it need not download that code.

export const isUnwrappedNodeFetch = () => false;

export const hasCustomDispatcher = () => false;

export const NodejsHttp = undefined;
