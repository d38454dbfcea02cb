// The digest of a JSON value is a SHA-256 over its parts. A letter before each part names its type. Strings
// are hashed as UTF-16 units, fields in their order, and numbers as JavaScript reads them. The Go tests
// compute the same digest. So they can compare the client's result for a recorded thread without storing that
// result.
import { createHash } from "node:crypto";

export function digest(value) {
  const hash = createHash("sha256");
  const head = (letter, count) => {
    const b = Buffer.alloc(5);
    b.write(letter, "latin1");
    b.writeUInt32BE(count, 1);
    hash.update(b);
  };
  const put = (v) => {
    if (v === null) head("n", 0);
    else if (typeof v === "boolean") head(v ? "t" : "f", 0);
    else if (typeof v === "number") {
      const b = Buffer.alloc(8);
      b.writeDoubleBE(v);
      head("d", 0);
      hash.update(b);
    } else if (typeof v === "string") {
      head("s", v.length);
      hash.update(Buffer.from(v, "utf16le").swap16());
    } else if (Array.isArray(v)) {
      head("a", v.length);
      v.forEach(put);
    } else {
      const names = Object.keys(v)
        .filter((n) => v[n] !== undefined)
        .sort();
      head("o", names.length);
      for (const n of names) {
        put(n);
        put(v[n]);
      }
    }
  };
  put(value);
  return hash.digest("hex");
}
