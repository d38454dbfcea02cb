package manual

import (
	"fmt"
	"html"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/yuin/goldmark/ast"
)

// group is a section of the manual's first page, with the pages that it links.
type group struct {
	heading string
	pages   []page
}

// allGroups has the pages for the sidebar. They are grouped as docs/README.md links them: each heading of level 2 begins a
// group. If several sections link a page, it belongs to the last one.
var allGroups = sync.OnceValues(func() (groups []group, err error) {
	pages, err := allPages()
	if err != nil {
		return nil, err
	}
	file, source, err := Read("README.md")
	if err != nil {
		return nil, err
	}
	first, tree := parse(file, source)
	groups = []group{{pages: []page{first}}}
	for _, n := range descendants(tree) {
		switch n := n.(type) {
		case *ast.Heading:
			if n.Level == 2 {
				groups = append(groups, group{heading: plain(n, source)})
			}
		case *ast.Link:
			to, err := url.Parse(string(n.Destination))
			if err != nil {
				return nil, err
			}
			if i := slices.IndexFunc(pages, hasFile(path.Join(path.Dir(file), to.Path))); i >= 0 {
				moveToLastGroup(groups, pages[i])
			}
		}
	}
	return groups, nil
})

// moveToLastGroup puts a page into the last group, and removes it from the earlier ones. A page that is there already keeps its
// position.
func moveToLastGroup(groups []group, p page) {
	last := &groups[len(groups)-1]
	if slices.ContainsFunc(last.pages, hasFile(p.file)) {
		return
	}
	for i := range groups {
		groups[i].pages = slices.DeleteFunc(groups[i].pages, hasFile(p.file))
	}
	last.pages = append(last.pages, p)
}

func hasFile(file string) func(page) bool {
	return func(p page) bool { return p.file == file }
}

// sidebar returns the list of pages as HTML, for the page with this file. Only one group is open, so that the reader
// sees the current page without a script that scrolls to it.
func sidebar(file string) (string, error) {
	groups, err := allGroups()
	if err != nil {
		return "", err
	}
	open := slices.IndexFunc(groups, func(g group) bool { return slices.ContainsFunc(g.pages, hasFile(file)) })
	// groups[0] has no heading, and is always visible. For one of its pages, the first group with a heading is open.
	if open == 0 {
		open = 1
	}
	var b strings.Builder
	b.WriteString(links(groups[0].pages, file))
	for i, g := range groups[1:] {
		fmt.Fprintf(&b, "<details%s><summary>%s</summary>%s</details>\n",
			attributeIf(i+1 == open, "open"), html.EscapeString(g.heading), links(g.pages, file))
	}
	return b.String(), nil
}

func links(pages []page, current string) string {
	var b strings.Builder
	b.WriteString("<ul>\n")
	for _, p := range pages {
		fmt.Fprintf(&b, "<li><a href=\"%s\"%s>%s</a></li>\n", Root(nameOf(current))+nameOf(p.file),
			attributeIf(p.file == current, `aria-current="page"`), html.EscapeString(p.title()))
	}
	b.WriteString("</ul>")
	return b.String()
}

func attributeIf(condition bool, attribute string) string {
	if !condition {
		return ""
	}
	return " " + attribute
}
