// The files that the guides tell a user to copy. They get the packages of this folder, as if they had been copied here.
import { registerHooks } from "node:module";

const root = new URL("../../../", import.meta.url);
const files = ["examples/react-chat/src/connection.ts", "conformance/agui/thread-agent.mjs"].map((path) => new URL(path, root).href);

const hooks = registerHooks({
  resolve(name, context, next) {
    if (!files.includes(context.parentURL ?? "")) return next(name, context);
    return next(name, { ...context, parentURL: name.startsWith("@runlog/") ? new URL("js/index.js", root).href : import.meta.url });
  },
});
export const [{ runlogConnection }, { ThreadAgent }] = await Promise.all(files.map((file) => import(file)));
hooks.deregister();
