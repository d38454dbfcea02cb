package event

import (
	"fmt"
	"strings"
	"testing"
)

func TestDialogueFlaws(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"reason":"r"}]}}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"` + strings.Repeat("x", MaxHeaderID+1) + `"}]}}`,
		`{"type":"RUN_STARTED","input":{"resume":{}}}`,
		`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"a","status":"maybe"}]}}`,
		`{"type":"RUN_STARTED","input":{"resume":[` + strings.Repeat(`{"interruptId":"a","status":"resolved"},`, MaxInterrupts) + `{"interruptId":"b","status":"resolved"}]}}`,
	} {
		if e, err := ParseEvent([]byte(raw)); err != nil || e.Header.Flaw == "" {
			t.Error(fmt.Sprintf("%.80s", raw), "has no flaw", err)
		}
	}
}
