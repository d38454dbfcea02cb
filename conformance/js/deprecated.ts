// deprecated.test.js opens this file as an editor does. Only the lines that end with "old" must have a name that is
// struck out.
import type { RecordContext } from "@runlog/client";
import * as models from "@runlog/client/models";
import { bindToRun, fetchFor } from "@runlog/client/models";

export async function agent(run: RecordContext, url: string) {
  await models.durableFetch(url); // old
  models.createDurableFetch({ silent: true }); // old
  const bound = fetchFor(run, { silent: true });
  await bound(url);
  bindToRun(() => {}); // old
  bindToRun(() => {}, run);
  const { interrupts } = await run.history();
  return interrupts[0].cutOff; // old
}
