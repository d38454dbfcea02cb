// node restate.js PORT
import { createServer } from "node:http2";
import { createEndpointHandler, service } from "@restatedev/restate-sdk";
import { agent } from "./agent.js";
/** @import { Context } from "@restatedev/restate-sdk" */
/** @import { Job } from "./agent.js" */

/**
 * @param {Context} ctx
 * @param {Job} job
 */
const run = (ctx, job) => agent(job, (name, fn) => ctx.run(name, fn));

export const agents = service({ name: "agents", handlers: { run } });

createServer(createEndpointHandler({ services: [agents] })).listen(Number(process.argv[2]), "127.0.0.1");
