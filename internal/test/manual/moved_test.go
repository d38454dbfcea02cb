package manual

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/docs"
)

// Each address that a node has ever served is a page, or leads to a heading of a page with one redirect.
func TestOldAddresses(t *testing.T) {
	t.Parallel()
	for address := range strings.FieldsSeq(read(t, "testdata/addresses.txt")) {
		if _, err := docs.Pages.ReadFile(address); err == nil {
			if docs.Moved[address] != "" {
				t.Errorf("%s exists, but Moved hides it", address)
			}
			continue
		}
		name, fragment, _ := strings.Cut(docs.Moved[address], "#")
		text, err := docs.Pages.ReadFile(name)
		if err != nil || fragment != "" && !anchors(string(text))["#"+fragment] {
			t.Errorf("%s is gone, and Moved leads to %q, which does not exist", address, docs.Moved[address])
		}
	}
}

// Each anchor of a released page still exists. A line of testdata/anchors.txt has a page and its anchors.
func TestOldAnchors(t *testing.T) {
	t.Parallel()
	for line := range strings.Lines(read(t, "testdata/anchors.txt")) {
		name, fragments, _ := strings.Cut(line, " ")
		present := anchors(page(t, name))
		for fragment := range strings.FieldsSeq(fragments) {
			if !present["#"+fragment] {
				t.Errorf(`%s has lost an anchor: put <a id=%q></a> before its new section`, name, fragment)
			}
		}
	}
}
