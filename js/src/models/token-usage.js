// Reports the token usage of a model's reply to the step of the model call. Counts that are not valid are left out.
import { sum } from "./providers/provider-json.js";
/** @import { Attempt, Json, ModelRequest } from "../types.js" */

/**
 * @param {Pick<Attempt["step"], "usage">} step
 * @param {ModelRequest} request
 * @param {Json} body of the reply
 */
export function reportUsage(step, { format, model: requestedModel }, body) {
  for (const { model, ...counts } of format.usageOf(body)) {
    const valid = Object.fromEntries(
      Object.entries(counts).filter(([, count]) => Number.isSafeInteger(count) && Number(count) >= 0),
    );
    const totalTokens = Number(valid.totalTokens) || sum(valid.inputTokens, valid.outputTokens);
    step.usage({
      provider: format.provider,
      model: [model, requestedModel].find((name) => typeof name === "string" && name !== ""),
      ...valid,
      totalTokens,
    });
  }
}
