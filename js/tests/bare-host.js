// A host in a runtime that, like a browser, does not know the current step after an `await`.
Reflect.deleteProperty(process, "getBuiltinModule");
const { host } = await import("./gate.js");

await host(async (run) => {
  await run.step("outer", async (step) => {
    await run.step("inner", () => 1);
    await step.step("inner", () => 2);
    await run.step("hidden", () => 3);
  });
  await run.step("inner", () => 4);
  try {
    return await run.step("hidden", () => 5);
  } catch (error) {
    return String(error);
  }
});
