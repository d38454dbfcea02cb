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
}

var (
	chatsTable = &table{
		name: "chats", systems: []string{post, stream, nats}, heading: "chats",
		label:  func(w workload) string { return fmt.Sprint(w.Chats) },
		cell:   func(p point) string { return fmt.Sprintf("%s, %.2f cores", latency(p), p.Cores) },
		figure: func(p point) float64 { return p.P50.Seconds() },
	}
	mostTable = &table{
		name: "most", systems: []string{post, stream, nats}, heading: "p99 below",
		label:  func(workload) string { return fmt.Sprintf("%d ms", fluent.Milliseconds()) },
		cell:   func(p point) string { return fmt.Sprintf("%d chats", p.MostChats) },
		figure: func(p point) float64 { return float64(p.MostChats) },
	}
	appendsTable = &table{
		name: "appends", systems: []string{post, stream, nats, etcd}, heading: "writers",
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
		name: "large", systems: []string{post, stream, nats}, heading: "event",
		label:  func(w workload) string { return fmt.Sprintf("%g KiB", float64(w.Size)/1024) },
		cell:   func(p point) string { return fmt.Sprintf("%.0f MB/s, %s", p.PerSecond*float64(p.Size)/1e6, latency(p)) },
		figure: func(p point) float64 { return p.PerSecond },
	}
	tables = []*table{chatsTable, mostTable, appendsTable, largeTable}
)

// table returns the table that has the workload.
func (w workload) table() *table {
	switch {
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
	var notes string
	for _, p := range points {
		if p.table() != t {
			continue
		}
		if !slices.Contains(rows, p.workload) {
			rows = append(rows, p.workload)
		}
		if p.Errors > 0 {
			notes += fmt.Sprintf("\n%s with %s had %d errors.\n", p.System, p.workload, p.Errors)
		}
	}
	if len(rows) == 0 {
		return ""
	}
	slices.SortFunc(rows, func(a, b workload) int {
		return cmp.Or(cmp.Compare(a.Duration, b.Duration), a.Chats-b.Chats, a.Size-b.Size, a.Writers-b.Writers)
	})
	others := t.systems[2:] // after the two ways into runlog
	headings := append([]string{t.heading}, t.systems...)
	for _, other := range others {
		name, _, _ := strings.Cut(other, " ")
		headings = append(headings, "POST to "+name, "stream to "+name)
	}
	text := line(headings) + strings.Repeat("|---", len(headings)) + "|\n"
	for _, w := range rows {
		cells, figures := []string{t.label(w)}, map[string]float64{}
		for _, system := range t.systems {
			cell := "–"
			if p, ok := t.median(points, w, system); ok {
				cell, figures[system] = t.cell(p), t.figure(p)
			}
			cells = append(cells, cell)
		}
		for _, other := range others {
			cells = append(cells, ratio(figures[post], figures[other]), ratio(figures[stream], figures[other]))
		}
		text += line(cells)
	}
	return text + notes
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// median returns the middle one of a system's measurements with a workload.
func (t *table) median(points []point, w workload, system string) (point, bool) {
	of := slices.DeleteFunc(slices.Clone(points), func(p point) bool { return p.System != system || p.workload != w })
	if len(of) == 0 {
		return point{}, false
	}
	slices.SortFunc(of, func(a, b point) int { return cmp.Compare(t.figure(a), t.figure(b)) })
	return of[(len(of)-1)/2], true
}

func ratio(a, b float64) string {
	if a == 0 || b == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", a/b)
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
