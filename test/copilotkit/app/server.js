// One process has the guide's host and route, and serves the frontend.
import { createReadStream } from "node:fs";
import { createServer } from "node:http";
import { createCopilotNodeHandler } from "@copilotkit/runtime/v2/node";
import "./host.js";
import { handler } from "./route.js";

const runtime = createCopilotNodeHandler(handler);

process.on("disconnect", () => process.exit());
createServer((request, response) => {
  if (request.url.startsWith("/api/")) return runtime(request, response);
  if (request.url.startsWith("/public/"))
    return createReadStream(`.${request.url}`).pipe(response.setHeader("Content-Type", "text/javascript"));
  response
    .setHeader("Content-Type", "text/html")
    .end('<!doctype html><div id="root"></div><script type="module" src="/public/main.js"></script>');
}).listen(process.env.PORT, "127.0.0.1");
