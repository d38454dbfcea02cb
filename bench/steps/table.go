package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// results are all measurements.
type results struct {
	postgres  string       // its version
	rows      [][2][]point // for each concurrency, the rounds of runlog and of DBOS
	takeovers []time.Duration
}

func median(rounds []point) point {
	return slices.SortedFunc(slices.Values(rounds), func(a, b point) int { return cmp.Compare(a.perSecond, b.perSecond) })[len(rounds)/2]
}

func (r results) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| runs at once | runlog, three nodes | DBOS, one PostgreSQL %s | ratio of steps per second |\n|---|---|---|---|\n", r.postgres)
	for i, row := range r.rows {
		ours, theirs := median(row[0]), median(row[1])
		fmt.Fprintf(&b, "| %d | %s | %s | %.2f |\n", concurrency[i], ours, theirs, ours.perSecond/theirs.perSecond)
	}
	times := slices.Sorted(slices.Values(r.takeovers))
	fmt.Fprintf(&b, "\nA new host continues a run with %d finished steps %d ms after it has the lease (median of %d takeovers; the slowest took %d ms).\n",
		finishedSteps, times[len(times)/2].Milliseconds(), len(times), times[len(times)-1].Milliseconds())
	return b.String()
}

// replaceTable replaces the text between two comments of a page.
func replaceTable(page, table string) error {
	const begin, end = "<!-- bench-steps -->\n", "<!-- /bench-steps -->"
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, begun := strings.Cut(string(text), begin)
	_, after, ended := strings.Cut(rest, end)
	if !begun || !ended {
		return fmt.Errorf("%s has no comments %q and %q", page, strings.TrimSpace(begin), end)
	}
	return os.WriteFile(page, []byte(before+begin+table+end+after), 0o644)
}
