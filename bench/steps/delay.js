// A TCP proxy that makes a port on this machine look distant.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { freePort } from "./lab.js";
/** @import { Socket } from "node:net" */

/**
 * Returns a port that leads to another one.
 * @param {number} port
 * @param {number} tripMs the time of a round trip
 */
export async function delayed(port, tripMs) {
  const server = createServer({ noDelay: true }, (caller) => {
    const callee = connect({ host: "127.0.0.1", port, noDelay: true });
    forward(caller, callee, tripMs / 2);
    forward(callee, caller, tripMs / 2);
  });
  const own = freePort();
  await once(server.listen(own, "127.0.0.1").unref(), "listening");
  return own;
}

/**
 * Timers of the same length keep their order.
 * @param {Socket} from
 * @param {Socket} to
 * @param {number} ms
 */
function forward(from, to, ms) {
  from.on("data", (data) => setTimeout(() => to.write(data), ms));
  from.on("close", () => setTimeout(() => to.end(), ms));
  from.on("error", () => {}); // "close" follows
}
