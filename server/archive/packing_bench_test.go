//go:build unix

package archive

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/server/archive/bucket"
)

// BenchmarkPack moves runs of 25 events into a full pack and its tables. It reports the processor time of the whole
// process, because the garbage collector's work also competes with appends.
func BenchmarkPack(b *testing.B) {
	store, err := bucket.Open(bucket.Config{URL: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	l := newLoneLeader(b, store)
	var used time.Duration
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		for range command.MaxPackRuns {
			l.end(fmt.Sprint("run-", l.index), 21, 200)
		}
		_, err := l.State.WaitingRuns(b.Context(), 1) // waits for the flush
		l.must(err)
		runtime.GC()
		b.StartTimer()
		before := processorTime(b)
		l.packAll()
		used += processorTime(b) - before
	}
	b.ReportMetric(float64(used.Microseconds())/float64(b.N*command.MaxPackRuns), "cpu-µs/run")
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
