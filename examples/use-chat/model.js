// The model: a real one if you have set a key, and a script otherwise.
import { anthropic } from "@ai-sdk/anthropic";
import { openai } from "@ai-sdk/openai";
import { scripted } from "./scripted.js";

const { ANTHROPIC_API_KEY, OPENAI_API_KEY, MODEL } = process.env;

export const model = ANTHROPIC_API_KEY
  ? anthropic(MODEL ?? "claude-haiku-4-5")
  : OPENAI_API_KEY
    ? openai(MODEL ?? "gpt-5-mini")
    : scripted;
