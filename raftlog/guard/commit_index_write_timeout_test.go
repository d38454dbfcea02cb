package guard

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
)

func TestHangingNoteStopsTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		failed, hangs := make(chan error, 1), false
		record := Committed(func(*raft.Log) error {
			if hangs {
				await.Pass(2 * timeout)
			}
			return nil
		}, func(err error) { failed <- err })
		for _, hangs = range []bool{false, true} {
			record(&raft.Log{})
			await.Pass(2 * timeout)
			if stopped := len(failed) > 0; stopped != hangs {
				t.Errorf("the write hangs: %t. The node stops: %t", hangs, stopped)
			}
		}
	})
}
