// An example that uses a secure cluster must trust its authority. It also runs `npm install`, which can need the
// authority of a proxy from the test's own NODE_EXTRA_CA_CERTS. That variable names only one file.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Returns the name of a file with the cluster's authority and with those that this process has got.
 * @param {import("../../js/tests/stage.js").Cluster} cluster
 */
export function extraCertificatesFor({ ca, dir }) {
  const files = [ca, process.env.NODE_EXTRA_CA_CERTS || []].flat();
  const joined = join(dir, `authorities-${crypto.randomUUID()}.pem`);
  writeFileSync(joined, files.map((file) => readFileSync(file, "utf8")).join("\n"));
  return joined;
}
