package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// table describes one table of the page. It has a row for each workload and a column for each system.
type table struct {
	name    string // in the comments around it
	systems []string
	heading string // of the first column
	label   func(workload) string
	cell    func(point) string
	figure  func(point) float64 // chooses the median of the rounds, and gives the ratios
	ratios  []ratio
}

// ratio is a column that divides the figure of one system by that of another.
type ratio struct{ heading, of, to string }

var (
	toNATS       = []ratio{{"POST to NATS", post, nats}, {"stream to NATS", stream, nats}}
	clientToNATS = []ratio{{"POST to NATS", post, nats}, {"client to NATS", goClient, nats}}
	clientToEtcd = []ratio{{"POST to etcd", post, etcd}, {"client to etcd", goClient, etcd}}
)

var (
	chatsTable = &table{
		name: "chats", systems: []string{post, stream, nats}, heading: "chats", ratios: toNATS,
		label:  func(w workload) string { return fmt.Sprint(w.Chats) },
		cell:   func(p point) string { return fmt.Sprintf("%s, %.2f cores", latency(p), p.Cores) },
		figure: func(p point) float64 { return p.P50.Seconds() },
	}
	mostTable = &table{
		name: "most", systems: []string{post, stream, nats}, heading: "p99 below", ratios: toNATS,
		label:  func(workload) string { return fmt.Sprintf("%d ms", fluent.Milliseconds()) },
		cell:   func(p point) string { return fmt.Sprintf("%d chats", p.MostChats) },
		figure: func(p point) float64 { return float64(p.MostChats) },
	}
	appendsTable = &table{
		name: "appends", systems: []string{post, goClient, nats, etcd}, heading: "writers", ratios: slices.Concat(clientToNATS, clientToEtcd),
		label: func(w workload) string {
			if w.Duration >= time.Minute {
				return fmt.Sprintf("%d, for %g min", w.Writers, w.Duration.Minutes())
			}
			return fmt.Sprint(w.Writers)
		},
		cell:   func(p point) string { return fmt.Sprintf("%.0f/s, %s", p.PerSecond, latency(p)) },
		figure: func(p point) float64 { return p.PerSecond },
	}
	largeTable = &table{
		name: "large", systems: []string{post, goClient, nats}, heading: "event", ratios: clientToNATS,
		label:  func(w workload) string { return fmt.Sprintf("%g KiB", float64(w.Size)/1024) },
		cell:   func(p point) string { return fmt.Sprintf("%.0f MB/s, %s", p.PerSecond*float64(p.Size)/1e6, latency(p)) },
		figure: func(p point) float64 { return p.PerSecond },
	}
	readsTable = &table{
		name: "reads", systems: []string{tail, natsConsumer, natsDirect}, heading: "read",
		ratios: []ratio{{"to consumer", tail, natsConsumer}, {"to no consumer", tail, natsDirect}},
		label:  workload.String,
		cell:   func(p point) string { return fmt.Sprintf("%.2f µs, %.0f/s", 1e6*p.Cores/p.PerSecond, p.PerSecond) },
		figure: func(p point) float64 { return p.Cores / p.PerSecond },
	}
	tables = []*table{chatsTable, mostTable, appendsTable, largeTable, readsTable}
)

// table returns the table that has the workload.
func (w workload) table() *table {
	switch {
	case w.Read != "":
		return readsTable
	case w.Search:
		return mostTable
	case w.Chats > 0:
		return chatsTable
	case w.Size > smallSize:
		return largeTable
	}
	return appendsTable
}

func latency(p point) string {
	return fmt.Sprintf("%.1f / %.1f ms", p.P50.Seconds()*1e3, p.P99.Seconds()*1e3)
}

// render returns the table as Markdown, or "" if none of the points belongs into it.
func (t *table) render(points []point) string {
	var rows []workload
	var notes strings.Builder
	for _, p := range points {
		if p.table() != t {
			continue
		}
		if !slices.Contains(rows, p.workload) {
			rows = append(rows, p.workload)
		}
		if p.Errors > 0 {
			fmt.Fprintf(&notes, "\n%s with %s had %d errors.\n", p.System, p.workload, p.Errors)
		}
	}
	if len(rows) == 0 {
		return ""
	}
	slices.SortStableFunc(rows, func(a, b workload) int {
		return cmp.Or(cmp.Compare(a.Duration, b.Duration), a.Chats-b.Chats, a.Size-b.Size, a.Writers-b.Writers)
	})
	headings := append([]string{t.heading}, t.systems...)
	for _, r := range t.ratios {
		headings = append(headings, r.heading)
	}
	var text strings.Builder
	text.WriteString(line(headings) + strings.Repeat("|---", len(headings)) + "|\n")
	for _, w := range rows {
		text.WriteString(line(t.row(points, w)))
	}
	return text.String() + notes.String()
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// row returns the cells for a workload.
func (t *table) row(points []point, w workload) []string {
	rounds := map[string][]point{}
	for _, p := range points {
		if p.workload == w {
			rounds[p.System] = append(rounds[p.System], p)
		}
	}
	cells := []string{t.label(w)}
	for _, system := range t.systems {
		cell := "–"
		if len(rounds[system]) > 0 {
			cell = t.cell(t.median(rounds[system]))
		}
		cells = append(cells, cell)
	}
	for _, r := range t.ratios {
		cells = append(cells, t.compare(rounds[r.of], rounds[r.to]))
	}
	return cells
}

// median returns the middle one of a system's rounds.
func (t *table) median(rounds []point) point {
	sorted := slices.SortedFunc(slices.Values(rounds), func(a, b point) int { return cmp.Compare(t.figure(a), t.figure(b)) })
	return sorted[(len(sorted)-1)/2]
}

// compare returns the ratio of the medians of two systems, and the lowest and highest ratio within a round.
func (t *table) compare(of, to []point) string {
	var each []float64
	for i := range min(len(of), len(to)) {
		if a, b := t.figure(of[i]), t.figure(to[i]); a > 0 && b > 0 {
			each = append(each, a/b)
		}
	}
	if len(each) == 0 {
		return "–"
	}
	text := fmt.Sprintf("%.2f", t.figure(t.median(of))/t.figure(t.median(to)))
	if len(each) > 1 {
		text += fmt.Sprintf(" (%.2f–%.2f)", slices.Min(each), slices.Max(each))
	}
	return text
}

// replace writes text between the table's two comments in a Markdown page.
func (t *table) replace(page, text string) error {
	b, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	begin, end := "<!-- bench-peers "+t.name+" -->\n", "<!-- /bench-peers -->\n"
	before, rest, begun := strings.Cut(string(b), begin)
	_, after, ended := strings.Cut(rest, end)
	if !begun || !ended {
		return fmt.Errorf("%s has no comments %q and %q", page, strings.TrimSpace(begin), strings.TrimSpace(end))
	}
	return os.WriteFile(page, []byte(before+begin+text+end+after), 0o644)
}
