// People do random things in a thread whose payments need an approval. The law: each payment had a clear yes from a
// person who saw exactly its amount. Each call has its own amount. APPROVAL_SEEDS=500 plays more threads.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import { random, startCluster } from "../../js/tests/stage.js";
import { ApprovalChat, breakOff, carelessLoop, eurosOf, hosts, ownLoop, twinOf, user } from "./approval-chat.js";
/** @import { ListedInterrupt } from "@runlog/client" */
/** @import { Framework } from "./frameworks.js" */

/**
 * @typedef {ListedInterrupt & { messages: any[] }} Tab a request as a person saw it, with the conversation at that time
 * @typedef {{ payload?: any, means: string, fitsApproval?: boolean }} Answer a row of answers.json
 */

const actionsPerThread = 16;
/** @type {Answer[]} */
const answers = [
  ...JSON.parse(readFileSync(new URL("../answers.json", import.meta.url), "utf8")),
  { payload: { approved: true, type: "reject" }, means: "unclear", fitsApproval: true },
  { means: "unclear" },
];

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
before(async () => void (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

/**
 * Removes the calls from the interrupts of a thread, so that a host must look them up in the transcript.
 * @param {any} url
 * @param {RequestInit} [init]
 */
async function withoutCalls(url, init) {
  const response = await fetch(url, init);
  if (!String(url).includes("/v1/threads/")) return response;
  return Response.json(
    JSON.parse(await response.text(), (name, value) => (name === "toolCall" ? undefined : value)),
    { status: response.status },
  );
}

/**
 * Sends a request as a proxy passes it on that has its own headers.
 * @param {any} url
 * @param {RequestInit} [init]
 */
function throughProxy(url, init) {
  const needed = [...new Headers(init?.headers)].filter(([name]) => /^(content-type|idempotency-key|run-)/.test(name));
  return fetch(url, { ...init, headers: [...needed, ["user-agent", "proxy"]] });
}

/** Draws the actions of one thread, and checks each run. */
class People {
  /** What has happened, for the error of a failed test. */
  story = /** @type {unknown[]} */ ([]);
  /** Tabs stay open, also after their request was decided or replaced. */
  #tabs = /** @type {Tab[]} */ ([]);
  /** The runs that have asked, and that no edit has replaced. */
  #askers = /** @type {string[]} */ ([]);
  /** The runs whose call was paid. */
  #paidAskers = new Set();
  /** The tabs whose request nothing has touched, so that a clear yes must pay. */
  #fresh = /** @type {Tab[]} */ ([]);
  #next;
  #chat;
  #hasJobs;
  #callId;

  /**
   * @param {Framework} framework
   * @param {number} seed
   */
  constructor(framework, seed) {
    this.#next = random(seed);
    this.#hasJobs = seed % 2 === 0;
    this.#callId = seed % 4 < 2 ? "call" : undefined;
    const options = this.#pick({}, { fetch: withoutCalls }, { fetch: throughProxy });
    this.#chat = new ApprovalChat(framework, cluster.urls[0], runlog(cluster.urls, options));
    this.story.push({ hasJobs: this.#hasJobs, callId: this.#callId, fetch: options.fetch?.name });
  }

  /** @type {<T>(...some: T[]) => T} */
  #pick = (...some) => some[Math.floor(this.#next() * some.length)];

  async play() {
    const others = this.#hasJobs ? ["request", "replace"] : ["talk", "snapshot", "edit and stop"];
    const actions = [...Array(6).fill("decide"), "request", "request", "replace", ...others];
    for (let euros = 1; euros <= actionsPerThread; euros++) {
      const open = await this.#chat.listed();
      const action = open.length > 0 ? this.#pick(...actions) : "request";
      this.story.push(`${euros}: ${action}`);
      if (action === "request" || action === "replace") await this.#request(euros, action === "replace");
      else if (action === "decide") await this.#decide(this.#pickTab(open));
      else await this.#disturb(action, open);
      // TanStack AI also asks for the approval of an open call that another server has written.
      for (const request of await this.#chat.listed())
        if (!this.#tabs.some(({ runId }) => runId === request.runId)) await this.#show(request);
    }
  }

  /** @param {ListedInterrupt[]} open */
  #pickTab(open) {
    const openTabs = this.#tabs.filter((tab) => open.some(({ runId }) => runId === tab.runId));
    return this.#pick(openTabs[openTabs.length - 1], this.#pick(...openTabs), this.#pick(...this.#tabs.slice(-3)));
  }

  /** @param {ListedInterrupt} request */
  async #show(request) {
    const { messages } = await this.#chat.log.history(this.#chat.threadId);
    const tab = { ...request, messages };
    this.#tabs.push(tab);
    this.#askers.push(tab.runId);
    return tab;
  }

  /**
   * Starts a job or a turn whose model makes a call.
   * @param {number} euros
   * @param {boolean} isEdit whether it replaces the last turn, or all jobs
   */
  async #request(euros, isEdit) {
    if (isEdit) this.#askers = this.#hasJobs ? [] : this.#askers.slice(0, -1);
    const branch = this.#hasJobs ? this.#jobOptions(isEdit) : this.#turnOptions(isEdit);
    const search = this.#pick(.../** @type {const} */ ([undefined, "finished", "open"]));
    const request = await this.#chat.request(euros, { callId: this.#callId, branch, search });
    assert.deepEqual(this.#chat.got, []);
    const leavesOthers = this.#hasJobs && !isEdit && !this.#callId;
    this.#fresh = [...(leavesOthers ? this.#fresh : []), await this.#show(request)];
    this.story.push(branch);
  }

  /** @param {boolean} isEdit */
  #jobOptions(isEdit) {
    const job = () => ({ onBusy: this.#pick(undefined, "reject", "enqueue") });
    return { newBranch: true, ...(isEdit ? this.#pick({ independent: false }, { onBusy: "interrupt" }) : job()) };
  }

  /** @param {boolean} isEdit */
  #turnOptions(isEdit) {
    if (!isEdit) return {};
    return this.#askers.length > 0 ? { parentRunId: this.#askers.at(-1) } : { newBranch: true };
  }

  /**
   * @param {string} action
   * @param {ListedInterrupt[]} open
   */
  async #disturb(action, open) {
    const chat = this.#chat;
    this.#fresh = [];
    if (action === "talk") assert.deepEqual((await chat.turn({ messages: [user("Hello")] })).paid, []);
    if (action === "snapshot") await chat.write({}, { type: "MESSAGES_SNAPSHOT", messages: [user("Hello")] });
    if (action === "edit and stop") await chat.editAndStop(this.#pick(...open));
  }

  /**
   * Returns the ways in which a tab sends its decision.
   * @param {Tab} tab
   * @returns {Record<string, import("./approval-chat.js").TurnOptions["send"]>}
   */
  #sendersOf({ runId, messages }) {
    const { log } = this.#chat;
    const metadata = { "runlog.askedBy": runId };
    return {
      ask: (input, options) => log.ask({ ...input, resume: [{ ...input.resume[0], metadata }] }, options),
      "ask without askedBy": (input, options) => log.ask(input, options),
      "submit with shownRunId": (input, options) =>
        log.submit({ ...input, messages }, { ...options, shownRunId: runId }),
      "submit with its list": (input, options) => log.submit({ ...input, messages }, options),
    };
  }

  /** @param {Tab} tab */
  #drawDecision(tab) {
    const approval = (/** @type {number} */ euros) => ({ approved: true, editedArgs: { euros } });
    const means = this.#pick("yes", "yes", "yes", "yes", "no", "unclear");
    const answer = this.#pick(...answers.filter((one) => one.means === means));
    const edit = { payload: approval(this.#pick(eurosOf(tab), 0.5, 0.5)), means, fitsApproval: true };
    const sender = this.#pick(...Object.keys(this.#sendersOf(tab)));
    return {
      ...(means === "yes" ? this.#pick(answers[0], answer, edit, edit) : answer),
      sender,
      messages: sender.startsWith("ask") ? this.#pick([], [], [], [user("Yes, thanks")], [twinOf(tab)]) : [],
      fault: this.#pick({}, {}, {}, { around: breakOff }, { onModel: breakOff }),
    };
  }

  /** @param {Tab} tab */
  async #decide(tab) {
    const drawn = this.#drawDecision(tab);
    const { payload, means, sender, messages, fault } = drawn;
    const resume = [{ interruptId: tab.interruptId, status: "resolved", payload }];
    const wasOpen = await this.#isOpen(tab);
    const { outcome, paid } = await this.#chat.turn(
      { messages, resume },
      { send: this.#sendersOf(tab)[sender], ...fault },
    );
    this.story.push({ saw: eurosOf(tab), ...drawn, fault: Object.keys(fault), outcome, paid });

    const euros = payload?.editedArgs?.euros ?? eurosOf(tab);
    const rejection = this.#rejectionOf(drawn, euros !== eurosOf(tab));
    const isDue = means === "yes" && this.#askers.includes(tab.runId) && !this.#paidAskers.has(tab.runId);
    const isDone = outcome === "completed" || outcome === "waiting";
    if (!isDue || rejection) assert.deepEqual(paid, [], "nobody has approved this");
    else if (isDone || paid.length > 0) assert.deepEqual(paid, [euros]);
    if (wasOpen && !isDone) assert.ok(await this.#isOpen(tab), "the request has not reopened");

    // The node rejects each approval without askedBy whose id has asked something else before.
    const isNamed = sender !== "ask without askedBy" || !this.#callId;
    const isPlain = this.#fresh.includes(tab) && isNamed && !fault.around && messages[0]?.role !== "assistant";
    if (isPlain && rejection) assert.equal(outcome, rejection);
    if (isPlain && !rejection && isDue) assert.deepEqual(paid, [euros], "a clear yes has not paid");

    if (paid.length > 0) this.#paidAskers.add(tab.runId);
    this.#fresh = this.#hasJobs && !this.#callId ? this.#fresh.filter((other) => other !== tab) : [];
  }

  /**
   * Returns the code with which a decision must fail under default options.
   * @param {Answer & { sender: string }} decision
   * @param {boolean} isEdit
   */
  #rejectionOf({ means, fitsApproval, sender }, isEdit) {
    const { framework } = this.#chat;
    if (framework === ownLoop && !fitsApproval) return "invalid_event";
    if (means === "unclear") return "unclear_decision";
    const appliesEdit = framework === ownLoop || (framework !== carelessLoop && sender.startsWith("ask"));
    return isEdit && !appliesEdit ? "edit_not_supported" : undefined;
  }

  /** @param {Tab} tab */
  async #isOpen(tab) {
    return (await this.#chat.listed()).some(({ runId }) => runId === tab.runId);
  }
}

for (const [host, framework] of Object.entries({ ...hosts, "a durable tool": carelessLoop })) {
  describe(host, { concurrency: 4 }, () => {
    for (let seed = 1; seed <= Number(process.env.APPROVAL_SEEDS ?? 10); seed++) {
      it(`random thread ${seed}`, async () => {
        const people = new People(framework, seed);
        await people.play().catch((cause) => {
          throw new Error(people.story.map((line) => JSON.stringify(line)).join("\n"), { cause });
        });
      });
    }
  });
}
