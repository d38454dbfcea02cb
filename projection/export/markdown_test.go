package export

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	source "github.com/yuin/goldmark/text"
	"pgregory.net/rapid"
)

// Whatever the texts are, a Markdown parser finds no HTML, and finds a tool's result as the document's last code block.
func TestMarkdownKeepsTextInItsBlock(t *testing.T) {
	t.Parallel()
	pieces := rapid.SampledFrom([]string{
		"\n", "\n", "\n", "\n\n", "\r", "\r\n", "```", "\n```\n", "````", "~~~", "`", "``", " ", "  ", "    ", "\t", "- ", "1. ", "> ", "a", "\\",
		"<!--", "<pre>", "<script", "`<b>`", "<https://a.b>", "# ",
		"[a](`) <b> [a](`)", "[a](", "[a][", "[a]: ", "]", ")", ` "`, "<b>", "<1", "@a.b>",
	})
	texts := rapid.Map(rapid.SliceOfN(pieces, 0, 14), func(s []string) string { return strings.Join(s, "") })
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			content, name, result := texts.Draw(t, "said"), texts.Draw(t, "name"), "x"+texts.Draw(t, "result")+"x"
			call := map[string]any{"id": "c", "function": map[string]string{"name": name, "arguments": texts.Draw(t, "arguments")}}
			b := Markdown("Run", name, []json.RawMessage{
				encode(map[string]any{"role": "assistant", "content": content, "toolCalls": []any{call}}),
				encode(map[string]string{"role": "tool", "toolCallId": "c", "content": result}),
			})
			doc := goldmark.DefaultParser().Parse(source.NewReader(b))
			last, ok := doc.LastChild().(*ast.FencedCodeBlock)
			if !ok || string(last.Lines().Value(b)) != printable(result)+"\n" {
				t.Fatalf("the result is not the last block:\n%s", b)
			}
			_ = ast.Walk(doc, func(n ast.Node, _ bool) (ast.WalkStatus, error) {
				if n.Kind() == ast.KindHTMLBlock || n.Kind() == ast.KindRawHTML {
					t.Fatalf("HTML in:\n%s", b)
				}
				return ast.WalkContinue, nil
			})
		}
	})
}

func TestBackticksInLinksHideNoHTML(t *testing.T) {
	t.Parallel()
	for _, around := range [][2]string{
		{"[a](`)", "[b](`)"}, {"[a](x \"`\")", "`"}, {"![a](<`>)", "`"}, {"[a][b`]", "`"}, {"[a](x\n'`')", "`"}, {"<1`@a.b>", "`"}, {"https://a.b/`", "`"},
	} {
		if s := around[0] + " <img src=x> " + around[1]; isSelfContained(s) {
			t.Errorf("%q stays Markdown", s)
		}
	}
}

func TestUsualMarkdownStaysMarkdown(t *testing.T) {
	t.Parallel()
	for _, s := range []string{
		"**a** < b, see <https://example.com>", "Use `List<T>`.", "[Docs](https://a.b/c): `x[i](<T>)`", "```html\n<p>\n```\n\ntext", "1. Run:\n   ```sh\n   ls\n\n   ```\n2. Done", "````\n```\n````",
	} {
		if !isSelfContained(s) {
			t.Errorf("%q would be put into a code block", s)
		}
	}
}
