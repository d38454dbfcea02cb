package manual

import (
	_ "embed"
	"fmt"
	"html"
	"strings"

	"github.com/yuin/goldmark/ast"
)

// longPage is the size of the Markdown, in bytes, above which a page gets a table of contents. That is about two screens.
const longPage = 4000

// focusable lets the keyboard scroll wide blocks.
var focusable = strings.NewReplacer("<pre>", `<pre tabindex="0">`, "<table>", `<table tabindex="0">`)

// Render converts a page to HTML. file is its path in the repository.
func Render(file string, source []byte) ([]byte, error) {
	p, tree := parse(file, source)
	for _, n := range descendants(tree) {
		if link, ok := n.(*ast.Link); ok {
			relink(file, source, link)
		}
	}
	var b strings.Builder
	if err := markdown.Renderer().Render(&b, source, tree); err != nil {
		return nil, err
	}
	f := frame{title: p.title(), root: Root(nameOf(file)), main: focusable.Replace(b.String())}
	if len(source) > longPage && len(p.sections) > 2 {
		f.contents = contents(p)
	}
	f.footer = fmt.Sprintf(`<a href="%s">This page as Markdown</a>`, f.root+Sources+file)
	return f.render(), nil
}

// contents returns the table of contents of a page.
func contents(p page) string {
	var b strings.Builder
	b.WriteString("<nav class=\"contents\" aria-label=\"On this page\"><b>On this page</b><ul>\n")
	for _, s := range p.sections[1:] {
		fmt.Fprintf(&b, "<li data-level=\"%d\"><a href=\"#%s\">%s</a></li>\n", s.level, s.anchor, html.EscapeString(s.heading))
	}
	b.WriteString("</ul></nav>")
	return b.String()
}

//go:embed frame.html
var frameHTML string

// frame has what differs between the pages.
type frame struct {
	title, query           string // plain text
	root                   string // see [Root]
	contents, main, footer string // HTML
}

func (f frame) render() []byte {
	return []byte(strings.NewReplacer(
		"{title}", html.EscapeString(f.title), "{query}", html.EscapeString(f.query), "{root}", f.root,
		"{contents}", f.contents, "{main}", f.main, "{footer}", f.footer,
	).Replace(frameHTML))
}
