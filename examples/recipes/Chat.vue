<!--
  A chat with `chatTransport` and @ai-sdk/vue 4.0. Create the component again for each thread, with `:key="threadId"`.

  At an unmount, end `watch` first, and then call `chat.stop()`. In this order, the stream closes and the run continues.
  Without `stop()`, a user who returns during the reply sees an empty chat until the reply ends.

  Give `useChat` a plain object. With a getter, Vue empties the chat whenever a dependency changes, and `watch` takes
  that for an edit by the user.
-->
<script setup>
import { useChat } from "@ai-sdk/vue";
import { lastAssistantMessageIsCompleteWithApprovalResponses as sendAutomaticallyWhen } from "ai";
import { onMounted, onUnmounted, ref } from "vue";
import { transport } from "./transport.js";

const props = defineProps(["threadId"]), text = ref("");
const chat = useChat({ id: props.threadId, transport, sendAutomaticallyWhen }), { messages, error } = chat;
const decide = ({ approval }, approved) => chat.addToolApprovalResponse({ id: approval.id, approved });

let unwatch;
onMounted(() => (unwatch = transport.watch(chat)));
onUnmounted(() => {
  unwatch?.();
  chat.stop();
});
</script>

<template>
  <article v-for="message in messages" :key="message.id">
    <template v-for="part in message.parts">
      <span v-if="part.type === 'text'">{{ part.text }}</span>
      <p v-else-if="part.state === 'approval-requested'">
        {{ part.type }} {{ JSON.stringify(part.input) }} {{ part.approval.requestReason }}
        <button @click="decide(part, true)">Approve</button> <button @click="decide(part, false)">Deny</button>
      </p>
    </template>
  </article>
  <p v-if="error" role="alert">{{ error.message }}</p>
  <form @submit.prevent="chat.sendMessage({ text }); text = ''"><input v-model="text" required></form>
  <button @click="chat.stop()">Stop</button>
</template>
