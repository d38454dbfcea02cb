package event

import (
	"strings"
	"testing"
)

// TestFencedNamesTheCause: a released lease cannot be renewed, although its epoch is still the run's. The error must not
// say that this epoch may not write because the run is at the same one.
func TestFencedNamesTheCause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		refusal Fenced
		want    string
	}{
		{Fenced{Epoch: 1, CurrentEpoch: 2}, "epoch 1 may not write; the run is at epoch 2"},
		{Fenced{Epoch: 2, CurrentEpoch: 2}, "epoch 2 has no lease"},
	} {
		if got := c.refusal.Error(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %q, want %q", c.refusal, got, c.want)
		}
	}
}
