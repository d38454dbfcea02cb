package continuation

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestExpiredInterruptOfAStepIsRenewed(t *testing.T) {
	t.Parallel()
	const record = `{"step":"a#1","value":12345678901234567890,"notes":[{"other":1},{"interrupt":{"id":"never"}},{"interrupt":{"id":"q","expiresAt":%q}}]}`
	const stored = "1970-01-01T00:00:03Z"
	for retriedAt, want := range map[event.Time]string{2999: stored, 3000: "1970-01-01T00:00:05.000Z", 60_000: "1970-01-01T00:01:02.000Z"} {
		if got := withRenewedExpiry(fmt.Appendf(nil, record, stored), 1000, retriedAt); string(got) != fmt.Sprintf(record, want) {
			t.Errorf("a retry at %d gets %s", retriedAt, got)
		}
	}
}
