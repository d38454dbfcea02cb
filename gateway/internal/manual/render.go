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

// scrolling lets a wide table scroll, also with the keyboard.
var scrolling = strings.NewReplacer("<table>", `<div class="table" tabindex="0"><table>`, "</table>", "</table></div>")

// highlightScript is the script that highlights code in the browser. A highlighter in Go would slow down each start of the binary.
const highlightScript = `<script type="module" src="%s../ui/assets/manual/syntax-highlighting.js"></script>`

// Render converts a page to HTML. file is its path in the repository. The HTML links to files of the web UI, and the caller must
// still insert the hash of the build into these addresses.
func Render(file string, source []byte) ([]byte, error) {
	p, tree := parse(file, source)
	for _, n := range descendants(tree) {
		if link, ok := n.(*ast.Link); ok {
			relink(file, source, link)
		}
	}
	var b strings.Builder
	if err := markdown.Renderer().Render(&b, source, tree); err != nil {
		return nil, fmt.Errorf("render %s: %w", file, err)
	}
	f := frame{file: file, title: p.title(), main: scrolling.Replace(b.String())}
	if strings.Contains(f.main, "<code data-language=") {
		f.main += fmt.Sprintf(highlightScript, Root(nameOf(file)))
	}
	if len(source) > longPage && len(p.sections) > 2 {
		f.contents = contents(p)
	}
	f.footer = fmt.Sprintf(`<a href="%s">This page as Markdown</a>`, Root(nameOf(file))+Sources+file)
	return f.render()
}

// contents returns the table of contents of a page.
func contents(p page) string {
	var b strings.Builder
	b.WriteString("<nav class=\"contents\" aria-label=\"On this page\"><b>On this page</b><ul>\n")
	// The first section is the one with the page's title.
	for _, s := range p.sections[1:] {
		fmt.Fprintf(&b, "<li data-level=\"%d\"><a href=\"#%s\">%s</a></li>\n", s.level, s.anchor, html.EscapeString(s.heading))
	}
	b.WriteString("</ul></nav>")
	return b.String()
}

//go:embed frame.html
var frameHTML string

//go:embed manual.css
var style string

// frame has the values that fill the placeholders of frame.html, the template of all pages.
type frame struct {
	file, title, query     string // plain text
	contents, main, footer string // HTML
}

func (f frame) render() ([]byte, error) {
	pages, err := sidebar(f.file)
	if err != nil {
		return nil, err
	}
	return []byte(strings.NewReplacer(
		"{title}", html.EscapeString(f.title), "{query}", html.EscapeString(f.query), "{root}", Root(nameOf(f.file)),
		"{style}", style, "{sidebar}", pages, "{contents}", f.contents, "{main}", f.main, "{footer}", f.footer,
	).Replace(frameHTML)), nil
}
