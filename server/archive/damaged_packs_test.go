//go:build e2e

package archive_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
)

func TestErasureInADamagedPack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const round = 4 * time.Second
		c := start(t, faultybucket.New(), round, nil)
		for _, id := range []string{"deleted", "moved", "damaged"} {
			c.end(id)
			await.Pass(time.Millisecond) // the order of the ends is the order in the pack
		}
		c.on(0)
		c.awaitDropped()
		key := c.keys("packs/")[0]
		var blocks []fsm.Block
		state := c.Node(c.Leader()).State
		must(t, state.EachPack(t.Context(), func(p fsm.Pack) (err error) { blocks, err = state.PackBlocks(t.Context(), p.ID); return err }))
		c.end("missing", "missing-deleted")
		c.on(0)
		c.awaitDropped()
		missing := slices.DeleteFunc(c.keys("packs/"), func(k string) bool { return k == key })[0]
		originals := c.bucket.Objects()
		changed := slices.Clone(originals[key])
		changed[len(changed)-1] ^= 1
		c.bucket.SetObject(key, changed)
		c.bucket.SetObject(missing, nil)

		t.Log("the deletions stay pending while the pack cannot be overwritten")
		c.bucket.SetFault(failing(faultybucket.Put, key))
		c.delete("deleted")
		c.delete("missing-deleted")
		await.Pass(3 * round)
		if s := c.status(); s.OldestErasureAt == nil || s.DamagedPacks != 2 {
			t.Errorf("%+v", s)
		}
		c.bucket.SetFault(nil)
		c.awaitErased()
		want := slices.Clone(changed)
		clear(want[blocks[0].Offset:blocks[2].Offset])
		if got := c.bucket.Objects()[key]; !bytes.Equal(got, want) {
			t.Errorf("the pack must have zeros and then the damaged run: %q", got)
		}
		if rows := rowsIn(t, c.bucket.Objects(), c.folder()); !slices.Equal(rows, []string{"moved"}) {
			t.Errorf("the tables have %v", rows)
		}
		if a := c.Send(c.Follower(), "GET", "/v1/runs/damaged/transcript", ""); a.Status != 500 || c.status().DamagedPacks != 2 {
			t.Errorf("the damaged run: %d %s, %+v", a.Status, a.Body, c.status())
		}

		t.Log("the original objects still bring the other runs back")
		c.bucket.SetFault(failing(faultybucket.Get, key))
		c.bucket.SetObject(key, originals[key])
		c.bucket.SetObject(missing, originals[missing])
		c.awaitStatus("check of the later pack", func(s event.ArchiveStatus) bool { return s.DamagedPacks == 1 })
		c.bucket.SetFault(nil)
		c.awaitProblem("")
		c.checkReads()
		await.Until(c, "the old packs are removed", func() bool {
			return !slices.Contains(c.keys("packs/"), key) && !slices.Contains(c.keys("packs/"), missing)
		})
		c.awaitTidy()
	})
}

func TestWrongArchiveIsNoDamage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		odd := -1
		c := start(t, faultybucket.New(), never, func(i int, cfg *testcluster.Config) {
			if i == odd {
				cfg.Archive.Store = faultybucket.New()
			}
		})
		c.end("a")
		c.on(0)
		c.awaitDropped()
		odd = c.Follower()
		c.Restart(odd)
		c.Settle()
		a := c.Send(odd, "GET", "/v1/runs/a/transcript", "")
		if a.Status != 503 || !strings.Contains(a.Body, event.CodeArchiveUnavailable) || !strings.Contains(a.Body, "--archive") || strings.Contains(a.Body, "memory://") {
			t.Errorf("%d %s", a.Status, a.Body)
		}
		await.Pass(time.Second)
		if own, leaders := c.Node(odd).Archive.Local(), c.Node(c.Leader()).Archive.Local(); own.Problem != event.CodeArchiveMismatch || leaders.Problem != "" {
			t.Errorf("the node reports %+v, and the leader %+v", own, leaders)
		}
	})
}
