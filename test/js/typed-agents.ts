// What the compiler must accept, and what it must refuse. It also reports a line with @ts-expect-error that has no
// error.
import {
  type AgentContext,
  type History,
  type Message,
  type RunFilter,
  type RunInfo,
  type ServeContext,
  type ServeOptions,
  type StepRunner,
  type Step,
  type Stored,
  type ThreadInfo,
  defineAgent,
  runlog,
} from "@runlog/client";

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
/** `is<T>()(value)` compiles only if the value has exactly this type, so `any` does not pass. */
const is =
  <Wanted>() =>
  <Got>(value: Got, ..._proof: Same<Got, Wanted> extends true ? [] : [never]) =>
    value;

interface Order {
  item: string;
  count: number;
  due?: Date;
}
interface Receipt {
  euros: number;
  at: Date;
}

const log = runlog("http://127.0.0.1:4437");
const shop = defineAgent<Order, Receipt>("shop");
const chat = defineAgent("chat");
const order: Order = { item: "tea", count: 2 };

export async function declared(id: string) {
  async function sell(run: AgentContext<typeof shop>) {
    is<string | undefined>()(run.input.due);
    return { euros: run.input.count * 3, at: new Date() };
  }
  await log.serve(sell, { agent: shop, concurrency: 4 });
  await log.check(sell, { agent: shop });
  await log.serve(
    async (run) => {
      is<Message[]>()(run.messages);
      is<{ euros: number; at: string }>()(await run.call("buy", order, { agent: shop, metadata: { by: run.agent } }));
      await run.defer("refill", order, { agent: shop, on: ["completed"] });
      return "an agent without a result may return anything";
    },
    { agent: chat },
  );
  await log.serve(
    async function* () {
      yield { type: "CUSTOM" };
    },
    { agent: chat },
  );

  const { runId } = await log.ask(
    { ...order, messages: [{ id: "m1", role: "user", content: "Tea!" }] },
    { agent: shop, key: "k" },
  );
  is<number>()((await log.result(runId)).euros);
  is<string>()((await log.result((await log.retry(runId)).runId)).at);
  is<number>()((await log.result(id, { agent: shop })).euros);
  await log.ask({ resume: [{ interruptId: "ok", status: "resolved", payload: true }] }, { agent: chat, threadId: "t" });
  await log.schedule("daily", order, { agent: shop, cron: "@daily" });
  await log.ticket([{ may: ["create"], thread: "t", runs: { agent: chat } }]);
  return [log.runs({ agent: shop }), log.interrupts({ agent: chat })];
}

export async function tenMistakes(run: AgentContext<typeof shop>, id: string) {
  // @ts-expect-error: a property of the input is missing
  await log.ask({ item: "tea" }, { agent: shop });
  // @ts-expect-error: a property of the input is misspelled
  await log.ask({ item: "tea", count: 2, dew: new Date() }, { agent: shop });
  // @ts-expect-error: the agent reads what its input lacks
  await log.serve(async ({ input }) => ({ euros: input.price, at: new Date() }), { agent: shop });
  // @ts-expect-error: the agent returns something else
  await log.serve(async () => ({ euros: "3", at: new Date() }), { agent: shop });
  // @ts-expect-error: the input of a child has another type
  await run.call("buy", { item: "tea", count: "2" }, { agent: shop });
  // @ts-expect-error: the result has no such property
  void (await log.result((await log.ask(order, { agent: shop })).runId)).dollars;
  // @ts-expect-error: the input of a schedule belongs to another agent
  await log.schedule("daily", { topic: "tides" }, { agent: shop, cron: "@daily" });
  // @ts-expect-error: the Date of a step arrives as a string
  (await run.step("now", () => new Date())).getTime();
  // @ts-expect-error: there is no such role
  (await log.thread(id)).messages.filter(({ role }) => role === "human");
  // @ts-expect-error: a run has no such property
  void (await log.run(id))?.state;
}

export async function moreMistakes(run: AgentContext<typeof shop>) {
  // @ts-expect-error: an agent with a result must return it
  await log.serve(async () => {}, { agent: shop });
  // @ts-expect-error: the declaration decides the result, not the caller
  const text: string = await run.call("buy", order, { agent: shop });
  // @ts-expect-error: the same for a run
  const count: number = await log.result((await log.ask(order, { agent: shop })).runId);
  // @ts-expect-error: a deferred child has an input, too
  await run.defer("refill", {}, { agent: shop });
  // @ts-expect-error: a message needs an id
  await log.ask({ messages: [{ role: "user", content: "Hi" }] }, { agent: chat });
  // @ts-expect-error: the content can be a list
  run.messages[0].content?.toUpperCase();
  // @ts-expect-error: a message has no such property
  void run.messages[0].text;
  // @ts-expect-error: a thread has no such property
  void (await log.thread("t")).history.length;
  // @ts-expect-error: a Map arrives empty
  (await run.step("map", async () => ({ seen: new Map<string, number>() }))).seen.get("a");
  // @ts-expect-error: so does a Response
  await (await run.step("get", ({ signal }) => fetch("http://shop", { signal }))).json();
  return [text, count];
}

type Json = string | number | boolean | null | Json[] | { [member: string]: Json };
type Tree = { at: Date; children: Tree[] };
class Money {
  constructor(readonly cents: number) {}
  format() {
    return `${this.cents}`;
  }
}

export async function results(run: StepRunner, json: Json, tree: Tree, maybe: string | undefined, unsure: unknown) {
  is<Order["item"]>()(await run.step("a", () => order.item));
  is<{ png: Buffer<ArrayBuffer>; big: bigint; raw: ArrayBuffer; url: string }>()(
    await run.step("a", async () => ({ png: Buffer.from("a"), big: 1n, raw: new ArrayBuffer(1), url: new URL("a:b") })),
  );
  is<[string, number]>()(await run.step("a", (step): [Date, number] => [new Date(), step.attempt]));
  is<(string | null)[]>()(await run.step("a", () => [maybe]));
  is<string | null>()(await run.step("a", () => maybe));
  is<{ maybe: string | undefined }>()(await run.step("a", () => ({ maybe })));
  is<{ readonly cents: number; format: undefined }>()(await run.step("a", () => new Money(1)));
  is<{ name: string; message: string }>()(await run.step("a", () => ({ name: "a", message: "b" })));
  is<string>()((await run.step("a", () => tree)).children[0].children[0].at);
  is<Json>()(await run.step("a", () => json));
  is<unknown>()(await run.step("a", () => unsure));
  is<any>()(await run.step("a", () => JSON.parse("1")));
  is<void>()(await run.step("a", async () => {}));
  is<string>()(await run.tool("a", () => new Date()));
  is<Stored<Receipt>>()(await run.step<Receipt>("a", () => ({ euros: 1, at: new Date() })));
}

/** Programs from before the declared agents. */
export const earlier = {
  wrapper: <T>(run: StepRunner, fn: () => Promise<T>): Promise<T> => run.step("a", fn),
  nested: <T>(run: StepRunner, value: T): Promise<{ value: T }> => run.step("a", () => ({ value })),
  literal: (run: StepRunner): Promise<{ kind: "paid" | "open"; key: string }> =>
    run.step("a", ({ key }) => ({ kind: "paid", key })),
  throws: (run: StepRunner): Promise<number> =>
    run.step("a", () => {
      throw new Error("no");
    }),
  options: (options: ServeOptions) =>
    log.serve((run) => run.input.anything.goes, { ...options, agent: options.agent?.toLowerCase() }),
  named: async (run: StepRunner) => [
    (await run.call<Receipt>("a", { a: 1 }, { agent: "shop" })).euros,
    (await log.result<Receipt>("id")).euros,
    (await log.result("id")).any,
  ],
  anInterface: () => log.ask(order, { agent: "shop", metadata: order }),
  question: ({ messages }: History | ServeContext): string => messages[0].content.trim() + messages[0].toolCalls[0].id,
  pushes: ({ messages }: ServeContext) => [...messages].push({ role: "assistant", content: "Hi" }),
  record: (run: RunInfo): Record<string, unknown> => run,
  either: (run: StepRunner, kind: "step" | "tool"): Promise<number | string> =>
    run[kind]("a", ({ attempt }) => attempt),
  action: (kind: "cancel" | "retry" | "run") => log[kind]("id"),
  ownMembers: async (run: ServeContext) => [
    run.messages[0].parts[0],
    (await log.history("t")).messages[0].parts,
    (await log.thread("t")).messages[0].parts,
  ],
  ownMessages: (run: ServeContext, rows: Array<Record<string, any>>, widened: { role: string }): History["messages"] =>
    run.messages.concat(rows, widened),
  async columns(name: string) {
    const thread = await log.thread("t");
    const run: RunInfo | null = await log.run("r");
    for await (const row of log.runs())
      void [row[name], thread[name], run?.[name], thread.activeRun?.[name], thread.interrupts[0][name]];
    for await (const row of log.threads()) void row.summary?.[name];
  },
  fixtures: (): ThreadInfo => ({
    threadId: "t",
    messages: [],
    interrupts: [],
    cursor: "",
    activeRun: { runId: "r", threadId: "t", status: "running", ended: false, epoch: 1, tail: 1, own: 1 },
  }),
  fake: (step: Step): Pick<StepRunner, "step"> => ({ step: async (_name, fn) => fn(step) }),
  filter: (filter: RunFilter) => [filter.agent?.toLowerCase(), log.stats(filter)],
};
