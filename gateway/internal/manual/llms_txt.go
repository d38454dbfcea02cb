package manual

import (
	"bytes"
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"github.com/runlog/runlog/docs"
)

// /llms.txt is a site's table of contents for coding agents, in Markdown. This file builds it from the pages of the manual.

// allPages has the pages of the manual, in the order in which a new user needs them.
var allPages = sync.OnceValues(func() (pages []page, err error) {
	names := []string{"README.md", "js/README.md", "python/README.md"}
	for _, folder := range []string{"tutorial", "howto", "explanation", "reference", "internals", "adr"} {
		found, err := fs.Glob(docs.Pages, folder+"/*.md")
		if err != nil {
			return nil, err
		}
		names = append(names, found...)
	}
	for _, name := range names {
		file, source, err := Read(name)
		if err != nil {
			return nil, err
		}
		p, _ := parse(file, source) // the syntax tree is not needed
		pages = append(pages, p)
	}
	return pages, nil
})

// The parts of the manual. In llms.txt, "Optional" names what an agent may skip.
const (
	guides          = "Guides"
	reference       = "Reference"
	forContributors = "Optional"
)

func (p page) part() string {
	switch folder, _, _ := strings.Cut(nameOf(p.file), "/"); folder {
	case "reference":
		return reference
	case "internals", "adr":
		return forContributors
	}
	return guides
}

const indexHead = `# runlog

> runlog is a replicated log of the events of AI agent runs. It gives agents durable execution, and readers one live conversation.

This is the manual of this node's version, as Markdown. The links are relative to this file. To make an existing chat durable, begin with "Add runlog to your app".

The pages also link to examples, code and the main README. This node does not serve them: the path after "docs/source/" is their path in the repository of runlog.
`

// Index returns /llms.txt. It links the Markdown of each page, and names the page's topics.
func Index() ([]byte, error) {
	pages, err := allPages()
	if err != nil {
		return nil, err
	}
	b := bytes.NewBufferString(indexHead)
	for i, p := range pages {
		if i == 0 || p.part() != pages[i-1].part() {
			fmt.Fprintf(b, "\n## %s\n\n", p.part())
		}
		fmt.Fprintf(b, "- [%s](docs/%s%s)", p.title(), Sources, p.file)
		separator := ": "
		for _, s := range p.sections {
			if s.level == 2 {
				b.WriteString(separator + s.heading)
				separator = "; "
			}
		}
		b.WriteByte('\n')
	}
	return b.Bytes(), nil
}
