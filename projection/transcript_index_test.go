package projection

import (
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/projection/internal/foldtest"
)

// After any events, the indexes of a conversation are those that its messages give.
func TestIndexesMatchTheMessages(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		fold := newTranscript()
		for _, r := range foldtest.AnyRun(t) {
			fold.Apply(r)
			var built conversation
			built.rebuild(fold.conv.list())
			if got, want := describe(&fold.conv), describe(&built); !reflect.DeepEqual(got, want) {
				t.Fatalf("after %s:\n got %v\nwant %v", r.Raw, got, want)
			}
		}
	})
}

// describe returns the positions to which the links and indexes of a conversation point.
func describe(c *conversation) map[string]int {
	positions := map[*entry]int{nil: -1}
	for e := c.head; e != nil; e = e.next {
		positions[e] = len(positions)
	}
	d := map[string]int{"len": c.len, "tail": positions[c.tail]}
	for e := c.head; e != nil; e = e.next {
		d[fmt.Sprint("before ", positions[e])] = positions[e.prev]
		if e.sequence != nil {
			d[fmt.Sprint("run of ", positions[e])] = positions[e.sequence.last]
		}
	}
	for id, e := range c.byID {
		d["message "+id] = positions[e]
	}
	for id, ref := range c.calls {
		d["call "+id] = positions[ref.owner]
	}
	return d
}
