package event

import (
	"strings"
	"testing"
)

func TestCheckStreamName(t *testing.T) {
	t.Parallel()
	for name, ok := range map[string]bool{
		"a": true, "a/b/c": true, "..": true, "ä": true, "": false, "a\n": false, "\xff": false, "\u0085": false,
		strings.Repeat("x", MaxStreamNameBytes): true, strings.Repeat("x", MaxStreamNameBytes+1): false,
	} {
		if err := CheckStreamName(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}
