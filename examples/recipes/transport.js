// The transport of Chat.vue and Chat.svelte. All components of a page share it.
import { chatTransport } from "@runlog/client/ai-sdk";
import { runlog } from "@runlog/client/page";

export const transport = chatTransport(runlog("http://127.0.0.1:4437"));
