package manual

import (
	"html"
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/yuin/goldmark/ast"
)

var tag = regexp.MustCompile(`<[^>]*>`)

// Each code block keeps its characters. Each diagram has a drawing, and no drawing is left over.
func TestCodeBlocks(t *testing.T) {
	t.Parallel()
	pages, err := allPages()
	if err != nil {
		t.Fatal(err)
	}
	drawn := 0
	for _, p := range pages {
		source, err := Source(p.file)
		if err != nil {
			t.Fatal(err)
		}
		page, err := Render(p.file, source)
		if err != nil {
			t.Fatal(err)
		}
		text := html.UnescapeString(tag.ReplaceAllString(string(page), ""))
		_, tree := parse(p.file, source)
		for _, n := range descendants(tree) {
			block, ok := n.(*ast.FencedCodeBlock)
			if !ok {
				continue
			}
			isDiagram := string(block.Language(source)) == "mermaid"
			if code := plain(block, source); strings.Contains(text, code) == isDiagram {
				t.Errorf("%s shows this block wrongly:\n%s", p.file, code)
			}
		}
		drawn += strings.Count(string(page), `<figure class="diagram"`)
	}
	if files, err := fs.Glob(diagrams, "diagrams/*"); err != nil || len(files) != drawn {
		t.Errorf("the pages have %d diagrams, but the drawings are %v (%v)", drawn, files, err)
	}
}

func TestChangedDiagram(t *testing.T) {
	t.Parallel()
	_, err := Render("docs/new.md", []byte("# New\n\n```mermaid\nflowchart LR\n    A --> B\n```\n"))
	if err == nil || !strings.Contains(err.Error(), "npm run diagrams") {
		t.Errorf("the error is %v", err)
	}
}

// The list at the side has each page once, and shows the current one. The single decisions have their own list.
func TestSidebar(t *testing.T) {
	t.Parallel()
	pages, err := allPages()
	if err != nil {
		t.Fatal(err)
	}
	closed := regexp.MustCompile(`(?s)<details>.*?</details>`)
	for _, p := range pages {
		if strings.HasPrefix(p.file, "docs/adr/0") {
			continue
		}
		list, err := sidebar(p.file)
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(list, "aria-current"); n != 1 {
			t.Errorf("%s is %d times in the list, which comes from the links of docs/README.md", p.file, n)
		} else if !strings.Contains(closed.ReplaceAllString(list, ""), "aria-current") {
			t.Errorf("%s is in a closed group", p.file)
		}
	}
}
