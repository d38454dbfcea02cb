// examples/research, started as a user starts it. It has no frontend.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { freePorts, startCluster } from "../../js/tests/stage.js";
import { newPace } from "./pace.mjs";

test(
  "the researcher finishes with one clean transcript, although all hosts are killed",
  { timeout: 600_000 },
  async (t) => {
    // The example starts its own cluster with this program.
    const { binary, dir, stop } = await startCluster({ single: true });
    t.after(stop);
    const port = await freePorts();
    const pace = newPace(dir);
    pace.hold({ words: 20 }); // no scout ends before the first kill
    const inherited = Object.entries(process.env).filter(([name]) => !/^(RUNLOG|NODE_TEST)/.test(name));
    const settings = {
      RUNLOG_BINARY: binary,
      RUNLOG_DATA: `${dir}/example`,
      RUNLOG_HTTP_PORT: `${port}`,
      RUNLOG_RAFT_PORT: `${port + 3}`,
      ...pace.env,
    };
    const npm = spawn("npm", ["start"], {
      cwd: resolve(import.meta.dirname, "../../examples/research"),
      env: { ...Object.fromEntries(inherited), ...settings },
      stdio: ["ignore", "pipe", "inherit"],
      signal: t.signal,
    });
    const ended = once(npm, "exit");
    let output = "";
    for await (const line of createInterface(npm.stdout)) {
      output += `${line}\n`;
      if (line.startsWith("kill -9")) pace.proceed();
    }
    assert.deepEqual(await ended, [0, null], output);

    const [, scouts, transcript] = output
      .split(/^The (?:scouts|transcript):\n/m)
      .map((part) => part.trim().split(/\n\s*/));
    assert.deepEqual(
      scouts.sort(),
      ["Lisbon", "Oslo", "Prague", "Turin", "Vienna"].map((city) => `${city}: completed, 1 answer`),
    );
    assert.match(
      String(transcript.pop()),
      /^assistant: I recommend (\w+)\. The prices are: \1 \d+ euros(, (Lisbon|Prague|Turin|Vienna) \d+ euros){3}\.$/,
    );
    assert.deepEqual(transcript, [
      "user: Find a city for our team meeting.",
      "assistant: I send scouts to Lisbon, Oslo, Prague, Turin, Vienna.",
      "user: Please leave out Oslo.",
      "assistant: Noted. The scouts go on.",
      "assistant: The scouts are back. I sleep for 8 seconds, and then I decide.",
    ]);
  },
);
