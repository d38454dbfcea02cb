// Serves the frontend and its tickets. It is also the host, so that the test has one process to kill.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { GET } from "./ticket.js";

void import("./host.js");

createServer(async ({ url }, response) => {
  if (url === "/bundle.js") return response.end(readFileSync("bundle.js"));
  if (!url.startsWith("/api/"))
    return response.setHeader("Content-Type", "text/html").end('<main></main><script src="/bundle.js"></script>');
  const ticket = await GET(new Request(`http://127.0.0.1${url}`));
  response.writeHead(ticket.status).end(await ticket.text());
}).listen(Number(process.argv.at(-1)), "127.0.0.1");
