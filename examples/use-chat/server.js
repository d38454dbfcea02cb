// The web server: it serves the page, gives it tickets, and passes /v1 to a node. It never sees a reply of the agent.
import react from "@vitejs/plugin-react";
import { createServer } from "vite";
import { log, nodes } from "./log.js";

/**
 * Gives a page a credential for one conversation, valid for an hour. Check here whether the user may see the
 * conversation. The nodes check tickets only if they have access control.
 * @type {import("vite").Connect.SimpleHandleFunction}
 */
async function ticket(request, response) {
  const thread = new URL(request.url ?? "", "http://page").searchParams.get("thread");
  response.setHeader("Content-Type", "text/plain");
  if (!thread) return void response.writeHead(400).end("The parameter thread is missing.");
  try {
    // The page reaches only the hosts without an agent name. In an application, the key of the limit is the user's id.
    response.end(
      await log.ticket([
        { may: ["read", "create"], thread, runs: { agent: "", onBusy: "enqueue", limit: { key: thread, max: 1 } } },
      ]),
    );
  } catch (error) {
    response.writeHead(403).end(error instanceof Error ? error.message : String(error));
  }
}

/**
 * @param {number} port
 * @param {{ kill(): void, drain(): Promise<void> }} host `kill` is for the button of the page. A real application has
 *   no such route
 */
export async function servePage(port, host) {
  /** @type {import("vite").Plugin} */
  const example = {
    name: "example",
    configureServer({ middlewares }) {
      middlewares.use("/ticket", ticket);
      middlewares.use("/host", (request, response, next) => {
        if (request.method !== "DELETE") return next();
        host.kill();
        response.writeHead(204).end();
      });
    },
    closeBundle: host.drain, // Vite waits for this after a SIGTERM
  };
  const server = await createServer({
    plugins: [react(), example],
    clearScreen: false,
    server: { host: "127.0.0.1", port, strictPort: true, proxy: { "/v1": { target: nodes[0], changeOrigin: true } } },
  });
  await server.listen();
  console.log(`Open http://127.0.0.1:${port}`);
}
