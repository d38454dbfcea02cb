package fsm

import "testing"

// slow skips a test that takes too long for go test -short.
func slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow")
	}
}
