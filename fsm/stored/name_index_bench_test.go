//go:build soak

package stored_test

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/stored"
)

var (
	ageRanges = flag.Uint("age.ranges", 4, "the ranges of names that BenchmarkAge has in memory. A node has 65536")
	ageRuns   = flag.String("age.runs", "100,7800,24000,96000", "the numbers of stored runs at which BenchmarkAge measures")
	ageDir    = flag.String("age.dir", "", "where BenchmarkAge keeps its state, so that a later call can continue")
)

// BenchmarkAge reports the CPU time of the state machine for a new run with its own thread, as the state grows. The defaults
// are a model at a scale of 1 to 16,384: the first day, 30 days, 90 days and a year at 50 runs a second. One iteration is
// half a second of that load, with its flush. Use -benchtime 40x, so that the measurement adds few runs.
//
// On two shared cores of an AMD EPYC, with the files in memory, the four states took 0.11, 0.12, 0.11 and 0.17 ms. Repeated
// measurements differ by up to a half. Two million real runs took 0.11 ms, with -benchtime 200x -age.ranges 65536 -age.runs
// 2000000 -timeout 0. A whole node with the model's limit took 1.2 ms on the first day, and 1.5 ms after the year.
func BenchmarkAge(b *testing.B) {
	stored.LimitNameRanges(b, uint32(*ageRanges))
	dir := *ageDir
	if dir == "" {
		dir = b.TempDir()
	}
	m := machinetest.Open(b, dir)
	defer func() { m.Close(b) }()
	for size := range strings.SplitSeq(*ageRuns, ",") {
		runs, err := strconv.ParseUint(size, 10, 64)
		if err != nil {
			b.Fatal(err)
		}
		for m.State.Meta().Names < runs {
			addRuns(b, m, min(500, runs-m.State.Meta().Names))
		}
		m.Close(b) // ends the work that the filling has left to Badger
		m = machinetest.Open(b, dir)
		b.Run(size, func(b *testing.B) {
			const perFlush = 25
			before := cpuMicroseconds(b)
			for b.Loop() {
				for range perFlush {
					addRuns(b, m, 1)
				}
				m.FlushNow(b)
			}
			b.ReportMetric((cpuMicroseconds(b)-before)/float64(b.N*perFlush), "cpu-µs/run")
			b.ReportMetric(float64(m.State.Meta().Names), "stored-runs")
		})
	}
}

// addRuns creates and ends runs in one entry. Their ids are not in the order of their creation.
func addRuns(b *testing.B, m *machinetest.Machine, count uint64) {
	var group []command.Command
	first := m.State.Meta().Names
	for n := range count {
		id := event.RunID(fmt.Sprintf("run-%016x", (first+n)*0x9e3779b97f4a7c15))
		group = append(group, machinetest.Append(b, id, machinetest.Started, machinetest.Finished))
	}
	m.Must(b, group...)
}

func cpuMicroseconds(b *testing.B) float64 {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return float64(used.Utime.Nano()+used.Stime.Nano()) / 1e3
}
