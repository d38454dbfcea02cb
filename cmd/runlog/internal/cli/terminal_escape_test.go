package cli

import (
	"strings"
	"testing"
)

// TestEscapeForScreen: the result does not depend on where a write ends.
func TestEscapeForScreen(t *testing.T) {
	t.Parallel()
	const in, want = "{\"a\":\"ü\u009b2J\x7f\u202e🚀\x9b\"}\n", `{"a":"ü\u009b2J\u007f\u202e🚀` + "\ufffd\"}\n"
	for cut := range len(in) {
		var out strings.Builder
		w := EscapeForScreen(&out)
		for _, part := range []string{in[:cut], in[cut:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if out.String() != want {
			t.Errorf("cut at %d: %q", cut, out.String())
		}
	}
}
