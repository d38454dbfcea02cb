// The package and the problems of the archive.
import assert from "node:assert/strict";
import { it } from "node:test";
import { runlog } from "../index.js";

it("a tail waits for the bucket, but asks each node only once for a damaged run", async () => {
  const problems = [503, 503, 503, 500].map((status) => ({
    status,
    code: status === 503 ? "archive_unavailable" : "archive_damaged",
  }));
  let asked = 0;
  const fetch = async () => {
    const problem = problems[Math.min(asked++, problems.length - 1)];
    return Response.json(
      { ...problem, type: `urn:runlog:problem:${problem.code}` },
      { status: problem.status, headers: { "Content-Type": "application/problem+json" } },
    );
  };
  const log = runlog(["http://n1.test", "http://n2.test"], { fetch });
  await assert.rejects(log.tail("r").next(), { code: "archive_damaged" });
  assert.equal(asked, 4);
  await assert.rejects(log.tail("r").next(), { code: "archive_damaged" });
  assert.equal(asked, 6);
});
