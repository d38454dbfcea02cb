<!--
  A chat with `chatTransport` and @ai-sdk/svelte 5.0. Create the component again for each thread, with `{#key threadId}`.

  At an unmount, end `watch` first, and then call `chat.stop()`. In this order, the stream closes and the run continues.
  Without `stop()`, a user who returns during the reply sees an empty chat until the reply ends.
-->
<script>
  import { Chat } from "@ai-sdk/svelte";
  import { lastAssistantMessageIsCompleteWithApprovalResponses as sendAutomaticallyWhen } from "ai";
  import { onMount } from "svelte";
  import { transport } from "./transport.js";

  const { threadId } = $props();
  let text = $state("");
  const chat = new Chat({ id: threadId, transport, sendAutomaticallyWhen });
  const decide = ({ approval }, approved) => chat.addToolApprovalResponse({ id: approval.id, approved });

  // A queued message makes @ai-sdk/svelte 5.0.118 append the reply again, and Svelte would throw `each_key_duplicate`.
  // So keep the newest copy of a reply, at the position of its first copy.
  $effect.pre(() => {
    const byId = new Map(chat.messages.map((message) => [message.id, message]));
    if (byId.size < chat.messages.length) chat.messages = [...byId.values()];
  });

  onMount(() => {
    const unwatch = transport.watch(chat);
    return () => {
      unwatch();
      chat.stop();
    };
  });
</script>

{#each chat.messages as message (message.id)}
  <article>
    {#each message.parts as part}
      {#if part.type === "text"}
        <span>{part.text}</span>
      {:else if part.state === "approval-requested"}
        <p>
          {part.type} {JSON.stringify(part.input)} {part.approval.requestReason}
          <button onclick={() => decide(part, true)}>Approve</button> <button onclick={() => decide(part, false)}>Deny</button>
        </p>
      {/if}
    {/each}
  </article>
{/each}
{#if chat.error}<p role="alert">{chat.error.message}</p>{/if}
<form onsubmit={(event) => { event.preventDefault(); chat.sendMessage({ text }); text = ""; }}><input bind:value={text} required></form>
<button onclick={() => chat.stop()}>Stop</button>
