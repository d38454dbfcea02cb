package web

import (
	"bytes"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/gin-gonic/gin"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	markdownhtml "github.com/yuin/goldmark/renderer/html"
	markdowntext "github.com/yuin/goldmark/text"

	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/js"
	"github.com/runlog/runlog/python"
)

// getManual is GET /docs/{page}. The page is a path below docs, for example howto/monitor.md. A node
// serves the manual of its own version, so the links of alarms work in every network. All links and redirects are
// relative, because a proxy can serve the node below a path.
func getManual(c *gin.Context) error {
	name := strings.TrimPrefix(c.Param("page"), "/")
	if name == "" {
		return redirect(c, http.StatusFound, "README.md")
	}
	if to, moved := docs.Moved[name]; moved {
		return redirect(c, http.StatusMovedPermanently, manualRoot(name)+to)
	}
	file, content, err := readManual(name)
	if err != nil {
		http.NotFound(c.Writer, c.Request)
		return nil
	}
	h := c.Writer.Header()
	h.Set("Cache-Control", "no-cache") // an upgraded node has other pages
	switch path.Ext(name) {
	case ".md":
		if content, err = renderManual(file, content); err != nil {
			return err
		}
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", "default-src 'none'; img-src 'self'; style-src 'unsafe-inline'")
	case ".png":
		h.Set("Content-Type", "image/png")
	default:
		h.Set("Content-Type", "text/plain; charset=utf-8")
	}
	_, err = c.Writer.Write(content)
	return err
}

// redirect sends the reader to a relative address. [http.Redirect] would make it absolute.
func redirect(c *gin.Context, status int, to string) error {
	c.Header("Location", to)
	c.Status(status)
	return nil
}

// readManual returns what the node serves as /docs/{name}, and the path of that file in the repository. The guides of
// the packages are not in the folder docs.
func readManual(name string) (file string, content []byte, err error) {
	switch folder, rest, _ := strings.Cut(name, "/"); folder {
	case "js":
		content, err = js.Package.ReadFile(rest)
		return name, content, err
	case "python":
		content, err = python.Package.ReadFile(rest)
		return name, content, err
	}
	content, err = docs.Pages.ReadFile(name)
	return "docs/" + name, content, err
}

// manualName returns the address below /docs/ for a file of the repository.
func manualName(file string) string { return strings.TrimPrefix(file, "docs/") }

// manualRoot returns the relative address of /docs/ on the page with this name.
func manualRoot(name string) string { return strings.Repeat("../", strings.Count(name, "/")) }

// renderManual converts a page to HTML. file is its path in the repository.
func renderManual(file string, source []byte) ([]byte, error) {
	markdown := goldmark.New(
		goldmark.WithExtensions(extension.Table),
		goldmark.WithParserOptions(parser.WithAutoHeadingID()),
		// A renamed heading keeps its old anchor as HTML. The pages are part of the binary, so they are trusted.
		goldmark.WithRendererOptions(markdownhtml.WithUnsafe()),
	)
	tree := markdown.Parser().Parse(markdowntext.NewReader(source))
	var title string
	var links []*ast.Link
	err := ast.Walk(tree, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		switch n := n.(type) {
		case *ast.Heading:
			if entering && title == "" {
				title = string(n.Lines().Value(source))
			}
		case *ast.Link:
			if entering {
				links = append(links, n)
			}
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		return nil, err
	}
	for _, link := range links {
		relink(file, source, link)
	}
	var out bytes.Buffer
	fmt.Fprintf(&out, manualHead, html.EscapeString(title), manualRoot(manualName(file))+"README.md")
	if err := markdown.Renderer().Render(&out, source, tree); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// relink changes a link in a file of the repository, so that it works on a node. If the node lacks the target, as with
// Go code, the link becomes a text that names the path.
func relink(file string, source []byte, link *ast.Link) {
	to, err := url.Parse(string(link.Destination))
	if err != nil || to.IsAbs() || to.Path == "" {
		return
	}
	target := path.Join(path.Dir(file), to.Path)
	if served, _, err := readManual(manualName(target)); err == nil && served == target {
		to.Path = manualRoot(manualName(file)) + manualName(target)
		link.Destination = []byte(to.String())
		return
	}
	parent, label := link.Parent(), ""
	for link.HasChildren() {
		if text, ok := link.FirstChild().(*ast.Text); ok {
			label += string(text.Value(source))
		}
		parent.InsertBefore(parent, link, link.FirstChild())
	}
	if label != target {
		parent.InsertBefore(parent, link, ast.NewString([]byte(" ("+target+" in the repository)")))
	}
	parent.RemoveChild(parent, link)
}

// manualHead is the beginning of each page. Its parameters are the title and the address of the first page.
const manualHead = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>%s – runlog</title>
<style>
:root { color-scheme: light dark }
body { font: 16px/1.5 system-ui, sans-serif; max-width: 52rem; margin: 2rem auto; padding: 0 1rem }
code, pre { font: 0.9em/1.4 ui-monospace, monospace; background: #8882 }
pre { padding: 0.8rem; overflow-x: auto }
pre code { background: none }
table { border-collapse: collapse; display: block; overflow-x: auto }
th, td { border: 1px solid #8886; padding: 0.3rem 0.6rem; text-align: left; vertical-align: top }
img { max-width: 100%% }
</style>
<nav><a href="%s">runlog documentation</a></nav>
`
