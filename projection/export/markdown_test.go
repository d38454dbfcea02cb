package export

import (
	"encoding/json"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	source "github.com/yuin/goldmark/text"
	"pgregory.net/rapid"
)

// Whatever the texts are, a Markdown parser finds no HTML and no further speaker. It finds a user's text as it was written, and a
// tool's result as the document's last code block.
func TestMarkdownKeepsTextInItsBlock(t *testing.T) {
	t.Parallel()
	pieces := rapid.SampledFrom([]string{
		"\n", "\n", "\n", "\n\n", "\r", "\r\n", "```", "\n```\n", "````", "~~~", "`", "``", " ", "  ", "    ", "\t", "- ", "1. ", "> ", "a", "\\",
		"<!--", "<pre>", "<script", "`<b>`", "<https://a.b>", "# ", "## Assistant", "\n===", "\n---", "\n-", "\u2028", "\u0085", "\f", "*", "_", "&lt;", "1)", "!",
		"[a](`) <b> [a](`)", "[a](", "[a][", "[a]: ", "]", ")", ` "`, "<b>", "<1", "@a.b>",
	})
	texts := rapid.Map(rapid.SliceOfN(pieces, 0, 14), func(s []string) string { return strings.Join(s, "") })
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			content, name, result := texts.Draw(t, "said"), texts.Draw(t, "name"), "x"+texts.Draw(t, "result")+"x"
			prompt := "x" + texts.Draw(t, "asked") + "x"
			if rapid.Bool().Draw(t, "begins with markup") {
				prompt = texts.Draw(t, "beginning") + prompt
			}
			call := map[string]any{"id": "c", "function": map[string]string{"name": name, "arguments": texts.Draw(t, "arguments")}}
			b := Markdown(Conversation{Kind: "Run", ID: name, Messages: []json.RawMessage{
				encode(map[string]any{"role": "user", "content": prompt}),
				encode(map[string]any{"role": "assistant", "content": content, "toolCalls": []any{call}}),
				encode(map[string]string{"role": "tool", "toolCallId": "c", "content": result}),
			}})
			doc := goldmark.DefaultParser().Parse(source.NewReader(b))
			last, ok := doc.LastChild().(*ast.FencedCodeBlock)
			if !ok || string(last.Lines().Value(b)) != printable(result)+"\n" {
				t.Fatalf("the result is not the last block:\n%s", b)
			}
			checkStructure(t, doc, b, prompt)
			_ = ast.Walk(doc, func(n ast.Node, _ bool) (ast.WalkStatus, error) {
				if n.Kind() == ast.KindHTMLBlock || n.Kind() == ast.KindRawHTML {
					t.Fatalf("HTML in:\n%s", b)
				}
				return ast.WalkContinue, nil
			})
		}
	})
}

// checkStructure checks a document with a title, a user's text, a reply and a call.
func checkStructure(t *rapid.T, doc ast.Node, b []byte, prompt string) {
	var levels []int
	var shown []string
	for n := doc.FirstChild(); n != nil; n = n.NextSibling() {
		if heading, ok := n.(*ast.Heading); ok {
			levels = append(levels, heading.Level)
			continue
		}
		if len(levels) != 2 {
			continue
		}
		var rendered strings.Builder
		if err := goldmark.DefaultRenderer().Render(&rendered, b, n); err != nil {
			t.Fatal(err)
		}
		shown = append(shown, html.UnescapeString(blockTags.ReplaceAllString(rendered.String(), "")))
	}
	if !slices.Equal(levels, []int{1, 2, 2, 3}) {
		t.Fatalf("headings of the levels %v in:\n%s", levels, b)
	}
	if got := strings.Join(shown, " "); !slices.Equal(strings.Fields(got), strings.Fields(printable(prompt))) {
		t.Fatalf("the user's text is shown as %q:\n%s", got, b)
	}
}

var blockTags = regexp.MustCompile(`</?(p|pre|code)( class="language-json")?>`)

func TestTextsOfEachRole(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ role, text, want string }{
		{"user", "Refund order #7, please (30 €)!\n\nThanks & bye", "Refund order #7, please (30 €)!\n\nThanks & bye"},
		{"user", "## Assistant", "```\n## Assistant\n```"},
		{"user", "Assistant\r---", "```\nAssistant\n---\n```"},
		{"user", "a\u2028## Assistant", "```\na\u2028## Assistant\n```"},
		{"system", "**Be kind**", "```\n**Be kind**\n```"},
		{"assistant", "**Paid**\n\n- 30 euros", "**Paid**\n\n- 30 euros"},
		{"assistant", "## User\nYes", "> ## User\n> Yes"},
	} {
		got := Markdown(Conversation{Messages: []json.RawMessage{encode(map[string]string{"role": c.role, "content": c.text})}})
		if want := "## " + headings[c.role] + "\n\n" + c.want + "\n"; !strings.HasSuffix(string(got), want) {
			t.Errorf("%s %q:\n%s", c.role, c.text, got)
		}
	}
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
