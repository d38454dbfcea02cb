package projection

import (
	"fmt"
	"testing"
)

// A call of a frontend's tool may never get a result. If each run looked at all such calls, the cost of a thread would
// be quadratic.
func TestARunBeginsWithoutLookingAtCallsThatWait(t *testing.T) {
	t.Parallel()
	var n uniqueIDs
	n.reset()
	const waiting = 100
	for i := range waiting {
		c := n.addCall(fmt.Sprint("c", i))
		n.calls[c.uniqueID] = nil // a look at this call panics
	}
	n.recordResult(n.addCall("answered").uniqueID)
	n.beginRun(2)
	if _, kept := n.calls["answered"]; kept || len(n.calls) != waiting {
		t.Errorf("the next run has %d calls, want only the %d without a result", len(n.calls), waiting)
	}
}
