// @ts-check
// Highlights the code blocks of the manual. The node has put each line into its own element, and these elements stay.
import hljs from "../libraries/highlight.js/highlight.js";
import nginx from "../libraries/highlight.js/nginx.js";

hljs.registerLanguage("nginx", nginx);
hljs.registerAliases(["vue", "svelte"], { languageName: "xml" });

/**
 * Returns the pieces of some code, each with the class of its token.
 * @param {string} text
 * @param {string} language
 */
function* tokensOf(text, language) {
  const template = document.createElement("template");
  template.innerHTML = hljs.highlight(text, { language }).value;
  const walker = document.createTreeWalker(template.content, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    // A comment or a string can have several lines.
    for (const piece of String(node.textContent).split(/(?<=\n)/))
      yield { piece, className: node.parentElement?.className };
  }
}

for (const code of document.querySelectorAll("code[data-language]")) {
  const text = code.textContent;
  const language = String(code.getAttribute("data-language"));
  const lines = [...code.children];
  if (!hljs.getLanguage(language)) continue;
  for (const line of lines) line.replaceChildren();
  for (const { piece, className } of tokensOf(text, language)) {
    lines[0].append(
      className ? Object.assign(document.createElement("span"), { className, textContent: piece }) : piece,
    );
    if (piece.endsWith("\n")) lines.shift();
  }
}
