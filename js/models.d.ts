import type { RecordContext, Step, StepOptions, Stored } from "./index.js";

/** What a library takes as its `fetch`. */
export type Fetch = (input: string | URL | Request, init?: RequestInit) => Promise<Response>;

/**
 * Returns a `fetch` that makes each request to a model a step of this run, wherever it is called. Inside a step or a
 * tool, give that step. It knows Chat Completions, Responses, Anthropic Messages and Gemini, with and without a stream.
 * Other requests pass through.
 *
 * Readers of the run get text and reasoning live. The library gets the reply when it is stored, and the same one on
 * each host. The step tries again after a 408, 409, 429 or 5xx and after a reply that breaks off. No key and no
 * request is stored. If a provider repeats the id of a call in a conversation, the library gets a new one, which later
 * histories have, too.
 *
 * If no durable tool gives a call its result, the next request does. A host that replays such a call would run its
 * tool again, so the run then fails with `tool_not_durable`. Wrap the tool and retry the run, or list it in `mayRepeat`.
 *
 * If a call that is not silent fails, and no step, event or delivered result follows, the run fails with
 * `model_call_failed`. The host warns if a run completes and no `fetch` of it has had a model request.
 *
 * Inside a step or a tool, pass that step. If a tool uses the `fetch` of its run without `silent`, the run fails with
 * `wrong_client` before the request. The host warns of other requests from inside a step.
 *
 * A stream without `finish_reason` counts as complete after `[DONE]`, so set `include_usage: true` to notice a cut
 * text. Run a built-in tool such as a shell in a step. With `background: true`, poll with `responses.retrieve` and
 * `run.sleep` in the same run. Bedrock works only for Claude, without Converse and without a stream. Send its other
 * requests inside a step.
 *
 * If a request's last user message has changed on a new host, the run fails with `steps_diverged`. Inside an unfinished
 * step, the new request is sent instead, unless a step, a wait or a tool began after the old one.
 *
 * @example
 * const openai = shared.withOptions({ fetch: fetchFor(run) });
 */
export declare function fetchFor(owner: RecordContext | ToolStep, options?: DurableFetchOptions): Fetch;

export interface DurableFetchOptions {
  /** Sends the requests. The default is the global `fetch`. */
  fetch?: (input: any, init?: any) => Promise<Response>;
  /** As for a step. The provider's `Retry-After` replaces the delay. Default: 5 attempts, and 500 ms. */
  retry?: { attempts: number; delayMs?: number };
  /** Limits each attempt, with its whole reply. By default, only the timeouts of the library and of `fetch` count. */
  timeoutMs?: number;
  /**
   * Keeps the replies out of the conversation, as for a call that writes a title. Their tokens count. The `fetch` of
   * a tool's step is always silent. That of the run is not, even if a tool uses it, as an inner agent can.
   */
  silent?: boolean;
  /**
   * Stores the instructions, the names of the tools and the settings of each request, for credentials with `write`.
   * Equal ones are stored once in a run.
   */
  storeInstructions?: boolean;
  /** The names of the tools that are not durable, and that a new host may run again, such as handoffs. */
  mayRepeat?: readonly string[];
}

/**
 * Returns a function that works in this run or step, wherever it is called. Use it for durable tools, and for the jobs
 * of a queue that call steps. If the owner ends while a step of the job waits, that step throws `run_ended`.
 *
 * If the run's last reply calls a bound tool, and that call gets no step, no result and no interrupt, the run fails
 * with `tool_call_skipped`. See `leaveCallsOpen`.
 *
 * Bind the function that goes into a queue, because the queue can call it in the async context of another user's run. A
 * replay waits for all recorded calls, so wait for a shared limiter inside the step. If a process has two copies of
 * this package, give them the same version.
 *
 * @example
 * await bindToRun(charge, run)(args, { toolCallId });
 */
export declare function bindToRun<Job extends (...args: any[]) => any>(job: Job, owner: RecordContext | ToolStep): Job;

/**
 * Lets the run complete although its last reply calls a bound tool that has not run. Call it when your loop stops on
 * purpose, as at a limit of steps. Otherwise the run fails with `tool_call_skipped`.
 *
 * @example
 * if (++turns === 10) return leaveCallsOpen(run);
 */
export declare function leaveCallsOpen(run: RecordContext): void;

/** What the function of a durable tool gets. Outside a run, it has only a random `key`, `attempt` and `signal`. */
export type ToolStep = Pick<Step, "key" | "attempt" | "signal"> & Partial<Step>;

/**
 * Makes each call of a function a step, whose result is also that of the model's call. `name` is the name that the
 * model knows. `fn` gets the library's further arguments after the step. If it reads their data from the step,
 * such as `requestContext`, the run fails with `wrong_argument`. The result passes through JSON, and an error
 * becomes a `StepFailed`. In a run, call it through `bindToRun`, or the run fails with `tool_not_bound`.
 * If a call has got its result before its tool was wrapped, the tool returns that text and does not run.
 *
 * Pass the id of the call, as in `charge(args, { toolCallId })`, unless your library does. Otherwise the arguments must
 * identify the call. If different calls fit equally well, the tool is a step of its own. Its calls then get the results
 * that the next request to a model has for them. If parallel replies have equal calls, the later reply waits up to 3 s
 * for the tool of the earlier one to begin.
 *
 * Readers get the result as the next request to a model has it, because a library can mask it. They get the tool's own
 * result if you pass just `{ toolCallId }`, or if `historyFor` or the end of the run comes first.
 *
 * After `run.interrupt`, the run with the decision calls the tool for the earlier run's call. Changed arguments need
 * the id. The tool throws `not_approved` if that call has an interrupt, and this run lacks the approval. The run fails
 * with `unclear_decision` if the decision is neither a yes nor a denial, such as "no". It fails with
 * `edit_not_supported` if the decision has `editedArgs`, and the tool gets the original arguments.
 *
 * The exception of a tool that is not durable, or of code around a durable one, is hidden from readers only if the next
 * request marks its result as an error. OpenAI's APIs have no such mark.
 *
 * @example
 * const charge = durableTool("charge", ({ euros }: { euros: number }, { key }) => pay(euros, key));
 */
export declare function durableTool<Args = any, Result = unknown>(
  name: string,
  fn: (args: Args, step: ToolStep, ...context: any[]) => Result | PromiseLike<Result>,
  options?: StepOptions & { repeat?: true },
): (args: Args, ...context: any[]) => Promise<Stored<Result>>;
/** The same for a tool that may have `repeat: false`. If it was cut off, its result is a text that says so. */
export declare function durableTool<Args = any, Result = unknown>(
  name: string,
  fn: (args: Args, step: ToolStep, ...context: any[]) => Result | PromiseLike<Result>,
  options: StepOptions,
): (args: Args, ...context: any[]) => Promise<Stored<Result> | string>;

/**
 * A conversation as the fields of a request, for each API. The items have the form that the provider's SDK declares.
 */
export interface Histories {
  /** Chat Completions. LangChain.js takes these messages, too. */
  openai: { messages: any[] };
  responses: { input: any[] };
  anthropic: { messages: any[]; system?: string };
  /** Google's SDK takes `systemInstruction` in `config`. */
  gemini: { contents: any[]; systemInstruction?: string };
  /** The input of `run` in OpenAI Agents for JavaScript. */
  "openai-agents": { input: any[] };
  /** The first argument of `generate` and `stream`. It has no reasoning. */
  mastra: { messages: any[] };
}

export interface HistoryOptions {
  /**
   * The model that you will call, as your requests name it. It gets its own replies back as it has sent them: with ids,
   * signatures, reasoning, phases, compaction and the provider's own tools. Gemini and DeepSeek need that. `maxChars`
   * counts what the transcript shows of these. OpenAI's reasoning is kept only if it has `encrypted_content`, because a
   * reference can expire.
   */
  model?: string;
  /**
   * Keeps only the newest messages that fit into this many characters, at least 1,000. Default: 10,000,000. A binary
   * file counts as an estimate. The user's newest message keeps its files even above the limit.
   */
  maxChars?: number;
  /**
   * By default, Anthropic gets its earlier thinking if the messages before that are as they were sent. `fetchFor` drops
   * it if the system prompt or the tools have changed, except from requests that are signed for AWS. Give `false` if
   * you change the history.
   */
  thinking?: boolean;
}

/**
 * Returns the branch of the conversation up to the run's user message, in the form of an API. Each host gets the same.
 * It is the export of the cluster, so each call has a result, and ids that the provider would reject are changed. A
 * note replaces the attachments that `model` has rejected, also if the agent has caught the error. Without `model`, the
 * rejections of all models count. A picture that a model has made is in a message of the user, unless the model's own
 * reply has it. The calls of earlier runs have the results that this run has given them so far. `maxChars` does not
 * count those. If the run's decision on an interrupt is a denial (see `durableTool`) or a cancel, that call gets the
 * result `{"status":"denied"}`.
 *
 * runlog takes the result of a tool that is not durable from the next model request. So raise an interrupt before you
 * send a placeholder for its call. If such a tool calls a model, give that model a client with `silent`. Otherwise its
 * reply is in the chat. A response with `background: true` is stored whole, with its instructions.
 *
 * A rejected file in a tool's result is not replaced. To continue such a chat, edit the user message before that call.
 * The current time in a system prompt counts as a change, so Claude then loses its thinking.
 *
 * @example
 * await anthropic.messages.create({ model, max_tokens: 1000, ...(await historyFor(run, "anthropic")) });
 */
export declare function historyFor<Api extends keyof Histories>(
  run: RecordContext,
  api: Api,
  options?: HistoryOptions,
): Promise<Histories[Api]>;
