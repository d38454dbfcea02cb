import type { Runlog } from "../../../js/index.js";
import type { Database } from "../life/databases.js";
import type { Model } from "./model.js";

/** What one play has. */
export interface Stage {
  /** Of the chat. */
  id: string;
  model: Model;
  /** The client of the host. The library alone has none. */
  log?: Runlog;
  /** The bodies of the requests that the library alone has posted. */
  posted: any[];
  node: string;
  db: Database;
  /** Has the guide's app in the folders `fromTable` and `fromPage`. */
  dir: string;
}

/** A chat in a browser. An `index` counts the user messages. */
export interface Tab {
  messages(): any[];
  setMessages(messages: any[]): void;
  isBusy(): boolean;
  send(text: string): unknown;
  regenerate(): unknown;
  edit(index: number, text: string, keepsId: boolean): unknown;
  stop(): unknown;
  /** Adds the result of the frontend's tool, unless the library does that by itself. */
  addOutput?(toolCallId: string): unknown;
  /** Makes a request without a new message. */
  sendOutputs?(): unknown;
  /** Only for a library that keeps versions itself. `pick` draws one of its choices. */
  chooseVersion?(pick: <T>(choices: T[]) => T): void;
  close(): unknown;
}

export interface OldMessage {
  id: string;
  role: "user" | "assistant";
  content: string;
}

export interface App {
  /** The library alone begins with the `saved` messages. With runlog, the tab loads them as its guide says. */
  open(saved: any[]): Promise<Tab>;
  /** Opens a chat whose messages the log does not have. */
  openOld(messages: OldMessage[]): Promise<Tab>;
  close?(): unknown;
}

export type Start = (stage: Stage) => Promise<App>;
