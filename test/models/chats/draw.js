// Draws chats with content in real sizes.
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";

/** What a model counts for each file, by the beginning of its base64. */
const tokensOfFiles = new Map();
const headChars = 32;

/** Takes a string of a request. It returns nothing unless that is a file. */
export const tokensOfFile = (value) =>
  tokensOfFiles.get(
    value
      .slice(0, 200)
      .replace(/^data:[^,]*,/, "")
      .slice(0, headChars),
  );

function file(type, mimeType, { magic, bytes, tokens, content = "" }) {
  const data = Buffer.alloc(bytes, "pixels");
  data.write(`${magic} ${tokensOfFiles.size} ${content}`, "latin1");
  const value = data.toString("base64");
  tokensOfFiles.set(value.slice(0, headChars), tokens);
  return { type, source: { type: "data", mimeType, value } };
}

const photo = (bytes) => file("image", "image/jpeg", { magic: "\xff\xd8\xff", bytes, tokens: 1400 });
const pdf = (pages, bytes) =>
  file("document", "application/pdf", {
    magic: "%PDF-1.4",
    bytes,
    tokens: 1800 * pages,
    content: "<< /Type /Page >>\n".repeat(pages),
  });
const voice = (seconds) => file("audio", "audio/wav", { magic: "RIFF", bytes: 32_000 * seconds, tokens: 32 * seconds });

/**
 * Each kind returns a turn. `thinks` and `says` are characters of the last reply, `searches` adds a built-in tool to
 * it, and `results` has what the tool returns for each call. With `transforms`, the agent does not send these results
 * as the log has them.
 */
const kinds = {
  scan: (between) => ({ files: [pdf(1, between(230_000, 400_000))] }),
  voice: (between) => ({ files: [voice(between(8, 12))] }),
  smallPhoto: (between) => ({ files: [photo(between(50_000, 300_000))] }),
  photo: (between) => ({ files: [photo(between(5_000_000, 5_900_000))] }),
  report: (between) => ({ files: [pdf(between(12, 18), 120_000)] }),
  thought: (between) => ({ thinks: between(90_000, 130_000) }),
  search: (between) => ({ searches: true, says: between(10_000, 30_000), results: ["found"] }),
  loop: (between) => ({ results: Array(between(3, 6)).fill("row ".repeat(5000)) }),
  longLoop: () => ({ results: Array(14).fill("page ".repeat(10_000)), transforms: true }),
  screenshot: () => ({ results: [photo(520_000).source.value], transforms: true }),
};

/** A chat draws one kind from each list. */
export const themes = {
  work: [
    ["scan", "voice"],
    ["scan", "smallPhoto"],
    ...Array(3)
      .fill([["thought"], ["report", "loop", "thought"], ["search"]])
      .flat(),
    ["search"],
  ],
  tools: [["search"], ["longLoop", "screenshot"], ["search"], ["smallPhoto"]],
  photos: Array(5).fill(["photo"]),
};

export function drawChat(seed, theme) {
  let draws = 0;
  const between = (least, most) =>
    least + (createHash("sha256").update(`${seed} ${draws++}`).digest().readUInt32BE() % (most - least + 1));
  return themes[theme].map((choices) => {
    const kind = choices[between(0, choices.length - 1)];
    return {
      kind,
      files: [],
      results: [],
      thinks: between(200, 2000),
      says: between(100, 1500),
      ...kinds[kind](between),
    };
  });
}
