package stored

import (
	"testing"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// A restore has suspended retention, and then the last run with a term of its own was deleted.
func TestSuspensionIsStoredWithoutALimit(t *testing.T) {
	var m Meta
	m.Retention.Suspended = true
	if got, err := decodeMeta(badgerdb.Seal(MetaKey, m.Encode())); err != nil || !got.Retention.Suspended {
		t.Errorf("got %+v, %v", got.Retention, err)
	}
}
