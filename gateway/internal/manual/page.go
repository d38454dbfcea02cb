package manual

import (
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	tables "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

var markdown = goldmark.New(
	goldmark.WithExtensions(extension.Table),
	goldmark.WithParserOptions(parser.WithAutoHeadingID()),
	goldmark.WithRendererOptions(renderer.WithNodeRenderers(util.Prioritized(codeRenderer{}, 0))),
)

// page is a Markdown file of the manual as plain text without markup, split into sections.
type page struct {
	file     string    // its path in the repository
	sections []section // the first one has the title
}

// section is a heading with the text up to the next heading.
type section struct {
	heading, anchor string
	level           int
	passages        []string // paragraphs, rows of tables and blocks of code
}

func (p page) title() string { return p.sections[0].heading }

// parse reads a page, which must begin with a heading.
func parse(file string, source []byte) (page, ast.Node) {
	p, tree := page{file: file}, markdown.Parser().Parse(text.NewReader(source))
	for _, n := range descendants(tree) {
		switch n := n.(type) {
		case *ast.Heading:
			id, _ := n.AttributeString("id")
			anchor, _ := id.([]byte)
			p.sections = append(p.sections, section{heading: plain(n, source), anchor: string(anchor), level: n.Level})
		case *ast.Paragraph, *ast.TextBlock, *ast.CodeBlock, *ast.FencedCodeBlock, *tables.TableHeader, *tables.TableRow:
			if passage := plain(n, source); passage != "" {
				last := &p.sections[len(p.sections)-1]
				last.passages = append(last.passages, passage)
			}
		}
	}
	return p, tree
}

// descendants returns all nodes below n, in the order of the text.
func descendants(n ast.Node) (all []ast.Node) {
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		all = append(append(all, child), descendants(child)...)
	}
	return all
}

// plain returns the text of a block without its markup.
func plain(block ast.Node, source []byte) string {
	if block.IsRaw() {
		return string(block.Lines().Value(source))
	}
	var b strings.Builder
	for _, n := range descendants(block) {
		switch n := n.(type) {
		case *ast.Text:
			b.Write(n.Value(source))
			if n.SoftLineBreak() {
				b.WriteByte(' ')
			}
		case *ast.AutoLink:
			b.Write(n.Label(source))
		case *tables.TableCell:
			if b.Len() > 0 && n.HasChildren() {
				b.WriteString(" · ")
			}
		}
	}
	return b.String()
}
