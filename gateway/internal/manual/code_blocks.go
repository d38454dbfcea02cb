package manual

import (
	"fmt"
	"html"
	"strings"

	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/util"
)

// codeRenderer writes fenced blocks: code with lines that can wrap, and Mermaid's source as a diagram.
type codeRenderer struct{}

func (codeRenderer) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	r.Register(ast.KindFencedCodeBlock, renderCode)
}

func renderCode(w util.BufWriter, source []byte, n ast.Node, entering bool) (ast.WalkStatus, error) {
	if !entering {
		return ast.WalkContinue, nil
	}
	markup, err := markupOf(string(n.(*ast.FencedCodeBlock).Language(source)), string(n.Lines().Value(source)))
	if err != nil {
		return ast.WalkStop, err
	}
	_, err = w.WriteString(markup)
	return ast.WalkContinue, err
}

func markupOf(language, code string) (string, error) {
	switch {
	case language == "mermaid":
		return diagram(code)
	case language == "" && strings.Contains(code, "──"): // a drawing of box characters, whose lines must not wrap
		return sketch(code), nil
	}
	return listing(language, code), nil
}

// tabWidth is the tab-size in manual.css.
const tabWidth = 2

// listing returns code as HTML. Each line knows its indentation, so that its rest is indented further if it wraps.
func listing(language, code string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "<pre><code%s>", attributeIf(language != "", `data-language="`+html.EscapeString(language)+`"`))
	for line := range strings.Lines(code) {
		spaced := strings.ReplaceAll(line, "\t", strings.Repeat(" ", tabWidth))
		indent := len(spaced) - len(strings.TrimLeft(spaced, " "))
		fmt.Fprintf(&b, `<span style="--indent:%d">%s</span>`, indent, html.EscapeString(line))
	}
	b.WriteString("</code></pre>\n")
	return b.String()
}
