// A host that imports LangChain only when its agents work. It prints the conversation of each user.
import process from "node:process";
import { runlog } from "@runlog/client";
import { durableFetch } from "@runlog/client/models";

const [server, baseURL, ...users] = process.argv.slice(2);
const log = runlog(server);
const begun = Promise.withResolvers();
const chat = begun.promise
  .then(() => import("@langchain/openai"))
  .then(
    ({ ChatOpenAI }) =>
      new ChatOpenAI({
        model: "m",
        apiKey: "none",
        maxConcurrency: 1,
        configuration: { baseURL, fetch: durableFetch },
      }),
  );
let agents = 0;

console.log(
  JSON.stringify(
    await Promise.all(
      users.map(async (user) => {
        const threadId = crypto.randomUUID();
        const { done } = await log.record(
          async () => {
            if (++agents === users.length) begun.resolve();
            await (await chat).invoke(`dear ${user}`);
          },
          { threadId },
        );
        await done;
        return (await log.history(threadId)).messages.map(({ content }) => content);
      }),
    ),
  ),
);
await log.close();
