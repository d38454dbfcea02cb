import react from "@vitejs/plugin-react";
import { drain, nodes, serve, ticket } from "./host.js";

/** The agent runs in the development server, so that one command starts everything. */
const host = {
  name: "host",
  configureServer({ middlewares }) {
    middlewares.use("/ticket", ticket);
    process.on("SIGTERM", () => {}); // without a listener, the bundler ends the process before Vite has closed
    void serve();
  },
  closeBundle: drain, // Vite waits for this after a SIGTERM
};

export default {
  plugins: [react(), host],
  resolve: { dedupe: ["@tanstack/ai"] }, // only because @runlog/client is a link to a folder outside this project
  server: {
    host: "127.0.0.1",
    port: Number(process.env.PORT ?? 3000),
    proxy: { "/v1": { target: nodes[0], changeOrigin: true } },
  },
};
