package stats

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// PrintTables prints the totals, and then the intervals and groups. Without these, it prints the tools and the models.
func (r *Report) PrintTables(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, runCounts(&r.Stats))
	if r.Stats.Cost != nil {
		fmt.Fprintln(tw, "Estimated cost:", costCell(r.Stats.Cost))
	}
	if r.Query.Interval == "" && r.Query.By == "" {
		printTools(tw, r.Stats.Tools)
		printModels(tw, &r.Stats)
	}
	r.printIntervals(tw)
	if r.Query.By == event.ByCause {
		printCauses(tw, r.Stats.Groups)
	} else {
		r.printGroups(tw)
	}
	return tw.Flush()
}

func printTools(w io.Writer, tools []event.ToolStats) {
	if len(tools) > 0 {
		fmt.Fprintln(w, "\nTOOL\tCALLS\tFAILED\tINTERRUPTED\tP50 MS\tP99 MS\tDENIED")
	}
	for _, t := range tools {
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%s\t%d\n", rowCell(t.Name, t.Rest), t.Calls, t.Failed, t.Interrupted, msCell(t.P50Ms), msCell(t.P99Ms), t.Denied)
	}
}

// printModels prints a row for each model. The column of cached tokens is there only if a model has some.
func printModels(w io.Writer, stats *event.Stats) {
	hasCached := slices.ContainsFunc(stats.Usage, func(u event.ModelUsage) bool { return u.CachedInputTokens > 0 })
	row := func(provider, model string, input, output, cachedInput any, cost, priceKey string) {
		fmt.Fprintf(w, "%s\t%s\t%v\t%v", provider, model, input, output)
		if hasCached {
			fmt.Fprintf(w, "\t%v", cachedInput)
		}
		if stats.Cost != nil {
			fmt.Fprintf(w, "\t%s\t%s", cost, priceKey)
		}
		fmt.Fprintln(w)
	}
	if len(stats.Usage) > 0 {
		row("\nPROVIDER", "MODEL", "INPUT TOKENS", "OUTPUT TOKENS", "CACHED INPUT", "COST", "PRICE OF")
	}
	for _, u := range stats.Usage {
		row(nameCell(u.Provider), rowCell(u.Model, u.Rest), tokensCell(u.InputTokens, u.TokensIncomplete),
			tokensCell(u.OutputTokens, u.TokensIncomplete), u.CachedInputTokens, costCell(u.Cost), nameCell(u.PriceKey))
	}
}

func (r *Report) printIntervals(w io.Writer) {
	layout := "2006-01-02"
	if r.Query.Interval == event.IntervalHour {
		layout += " 15:04 MST" // the zone tells the two hours apart that have the same name when summer time ends
	}
	if len(r.Stats.Intervals) > 0 {
		r.printHeading(w, fmt.Sprintf("%s (%s)", strings.ToUpper(string(r.Query.Interval)), r.Zone))
	}
	for _, interval := range r.Stats.Intervals {
		name := r.localTime(interval.Start).Format(layout)
		if r.isPartial(&interval) {
			name += " (part)"
		}
		r.printSubtotal(w, name, &interval.Subtotal)
	}
}

func (r *Report) printGroups(w io.Writer) {
	if name, _ := r.Query.By.MetadataName(); len(r.Stats.Groups) > 0 {
		r.printHeading(w, strings.ToUpper(nameCell(name)))
	}
	for _, group := range r.Stats.Groups {
		r.printSubtotal(w, valueCell(&group), &group.Subtotal)
	}
}

func (r *Report) printHeading(w io.Writer, name string) {
	fmt.Fprintf(w, "\n%s\tRUNS\tFAILED\tLOST\tCALLS\tFAILED CALLS\tINPUT TOKENS\tOUTPUT TOKENS\tP50 MS\tP99 MS", name)
	if r.Stats.Cost != nil {
		fmt.Fprint(w, "\tCOST")
	}
	fmt.Fprintln(w)
}

func (r *Report) printSubtotal(w io.Writer, name string, s *event.Subtotal) {
	fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%s\t%s\t%s\t%s", name, s.CountRuns(), s.Runs[event.StatusFailed], s.Runs[event.StatusLost],
		s.ToolCalls, s.FailedToolCalls, tokensCell(s.InputTokens, s.TokensIncomplete), tokensCell(s.OutputTokens, s.TokensIncomplete),
		msCell(s.P50Ms), msCell(s.P99Ms))
	if r.Stats.Cost != nil {
		fmt.Fprint(w, "\t", costCell(s.Cost))
	}
	fmt.Fprintln(w)
}

func valueCell(group *event.GroupStats) string {
	switch {
	case group.Rest:
		return restCell
	case group.Value == nil:
		return "(none)"
	}
	return cmp.Or(cli.OneLine(*group.Value), `""`)
}

func tokensCell(tokens uint64, isIncomplete bool) string {
	if isIncomplete {
		return fmt.Sprintf("at least %d", tokens)
	}
	return strconv.FormatUint(tokens, 10)
}

// costCell never shows tokens as free that have no price, or that cost less than the last digit.
func costCell(cost *event.CostEstimate) string {
	const smallest = 0.0001
	switch {
	case cost == nil || !cost.Complete && cost.USD < smallest:
		return "unknown"
	case !cost.Complete:
		return fmt.Sprintf("at least $%.4f", cost.USD)
	case cost.USD > 0 && cost.USD < smallest:
		return fmt.Sprintf("below $%.4f", smallest)
	}
	return fmt.Sprintf("$%.4f", cost.USD)
}

var statuses = []event.Status{
	event.StatusRunning, event.StatusCompleted, event.StatusWaiting, event.StatusCancelled, event.StatusFailed, event.StatusLost,
}

// runCounts returns a line such as "3 runs since 2026-01-02 15:04:05: 2 completed, 1 failed". Open runs without a host are
// "queued", because "waiting" is the status of a run that has ended with an interrupt.
func runCounts(stats *event.Stats) string {
	var total, queued uint64
	var counts []string
	add := func(n uint64, word string) {
		if n > 0 {
			total += n
			counts = append(counts, fmt.Sprintf("%d %s", n, word))
		}
	}
	// Waits counts the open runs without a host, by what they wait for. They are included in the status "running".
	for _, n := range stats.Waits {
		queued += n
	}
	for _, status := range statuses {
		if status == event.StatusRunning {
			add(stats.Runs[status]-queued, "running")
			add(queued, "queued")
		} else {
			add(stats.Runs[status], string(status))
		}
	}
	line := cli.Plural(total, "run")
	if stats.Since > 0 {
		line += " since " + cli.Clock(stats.Since)
	}
	if total > 0 {
		line += ": " + strings.Join(counts, ", ")
	}
	return line
}

const restCell = "(the rest)"

// rowCell names the row of a tool or a model.
func rowCell(name string, isRest bool) string {
	if isRest {
		return restCell
	}
	return nameCell(name)
}

func nameCell(name string) string { return cmp.Or(cli.Shorten(name, 60), "–") }

func msCell(ms *int64) string {
	if ms == nil {
		return "–"
	}
	return strconv.FormatInt(*ms, 10)
}
