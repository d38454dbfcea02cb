// runlog for frontends: the client without the code of a host. page.d.ts describes these names.
import { PageClient } from "./src/client/frontend-client.js";

export { defineAgent } from "./src/client/typed-agent.js";
export { RunlogError } from "./src/errors.js";

/** @type {(urls: string | readonly string[], options?: import("./page.js").PageOptions) => PageClient} */
export const runlog = (urls, options) => new PageClient(urls, options);
