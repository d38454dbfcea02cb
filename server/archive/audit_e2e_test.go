//go:build e2e

package archive_test

import (
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
)

func TestLossIsRepaired(t *testing.T) {
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := busy(t)
				lose(c)
				await.Pass(auditTime)
				c.checkRestore()
				c.awaitRepaired()
				c.checkReads()
			})
		})
	}
}

func TestGapIsReportedUntilItIsRepaired(t *testing.T) {
	for name, test := range map[string]struct {
		lose    func(*cluster)
		seconds int // of work until the status must show the gap
	}{
		"the end":    {losses["older copy"], 2},
		"the middle": {losses["log object"], int(auditTime / time.Second)},
		"cut off": {func(c *cluster) {
			key := c.newest("log/", 1)
			data := c.bucket.Objects()[key]
			c.bucket.SetObject(key, data[:len(data)-1])
		}, int(auditTime / time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := busy(t)
				c.bucket.SetFault(failing(faultybucket.Put, "base/"))
				test.lose(c)
				c.work(test.seconds)
				for range 2 {
					s := c.checkRestore()
					if s.Problem != event.CodeArchiveDamaged || s.BackupLagMs == 0 || !strings.Contains(s.ProblemDetail, "denied") {
						t.Fatalf("the status is %+v", s)
					}
					if name != "cut off" { // only the leader that wrote an object knows its size
						c.Restart(c.Leader())
					}
					c.work(2)
				}
				c.bucket.SetFault(nil)
				c.awaitRepaired()
			})
		})
	}
}

// The documentation has these numbers, and their price.
func TestRequestsOfAMinute(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, func(_ int, cfg *testcluster.Config) { cfg.Archive.PackEvery = never })
		c.work(1)
		c.on(event.KeepLocalForever)
		c.work(5)
		c.bucket.ResetCounts()
		c.work(60)
		for op, most := range map[faultybucket.Op]int{faultybucket.Put: 61, faultybucket.List: 12, faultybucket.Get: 133, faultybucket.Delete: 0} {
			if t.Log(op, c.bucket.Count(op, "")); c.bucket.Count(op, "") > most {
				t.Errorf("more than %d requests of the kind %s", most, op)
			}
		}
	})
}
