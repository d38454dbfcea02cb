package manual

import (
	"net/url"
	"path"

	"github.com/yuin/goldmark/ast"
)

// relink changes a link in a file of the repository, so that it works on a node. If the node lacks the target, as with
// Go code, the link becomes a text that names the path.
func relink(file string, source []byte, link *ast.Link) {
	to, err := url.Parse(string(link.Destination))
	if err != nil || to.IsAbs() || to.Path == "" {
		return
	}
	target := path.Join(path.Dir(file), to.Path)
	// If the manual has the target, link to its page: go up from the page of file to /docs/, and then down to the target.
	if _, err := Source(target); err == nil {
		to.Path = Root(nameOf(file)) + nameOf(target)
		link.Destination = []byte(to.String())
		return
	}
	// Replace the link with its label: move its children in front of it, add the path, and remove the empty link.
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
