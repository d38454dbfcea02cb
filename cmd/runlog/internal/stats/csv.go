package stats

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// PrintCSV prints the intervals, or else the groups. A figure that is not known is an empty cell.
func (r *Report) PrintCSV(t *cli.Terminal) error {
	rows := r.intervalRows()
	if r.Query.By != "" {
		rows = r.groupRows()
	}
	if t.Screen {
		for _, row := range rows {
			for i := range row {
				row[i] = cli.Printable(row[i])
			}
		}
		return csv.NewWriter(t.Out).WriteAll(rows)
	}
	_, err := t.Out.Write(forSpreadsheets(rows))
	return err
}

// forSpreadsheets returns a CSV file whose rows end with CRLF, as in RFC 4180. Without the byte order mark, Excel would not read it
// as UTF-8.
func forSpreadsheets(rows [][]string) []byte {
	file := bytes.NewBufferString("\uFEFF")
	w := csv.NewWriter(file) // its option UseCRLF would also change the line breaks inside a cell
	for _, row := range rows {
		_ = w.Write(row) // a buffer has no errors
		w.Flush()
		file.Truncate(file.Len() - len("\n"))
		file.WriteString("\r\n")
	}
	return file.Bytes()
}

func (r *Report) intervalRows() [][]string {
	rows := [][]string{slices.Concat([]string{"start", "end", "partial"}, subtotalColumns)}
	for _, interval := range r.Stats.Intervals {
		bounds := []string{r.timeCell(interval.Start), r.timeCell(interval.End), strconv.FormatBool(r.isPartial(&interval))}
		rows = append(rows, slices.Concat(bounds, subtotalCells(&interval.Subtotal)))
	}
	return rows
}

func (r *Report) groupRows() [][]string {
	hasCauses := r.Query.By == event.ByCause
	heading := slices.Concat([]string{"value", "kind"}, subtotalColumns)
	if hasCauses {
		heading = append(heading, "exception", "latest_at", "example_run_id", "example_step", "example_message",
			"top_message", "top_message_runs", "top_step", "top_step_runs", "hidden_runs")
	}
	rows := [][]string{heading}
	for _, group := range r.Stats.Groups {
		row := slices.Concat(valueCells(&group), subtotalCells(&group.Subtotal))
		if example := cmp.Or(group.Example, new(event.FailureExample)); hasCauses {
			row = append(row, textCell(group.Exception), r.timeCell(group.LatestAt),
				textCell(string(example.RunID)), textCell(example.Step), textCell(example.Message))
			row = slices.Concat(row, topCells(group.Messages), topCells(group.Steps), []string{strconv.FormatUint(group.HiddenRuns, 10)})
		}
		rows = append(rows, row)
	}
	return rows
}

// topCells returns the most frequent text of a ranking, and its runs if their number is known.
func topCells(ranking event.Ranking) []string {
	switch {
	case len(ranking.Top) == 0:
		return []string{"", ""}
	case ranking.Top[0].AtLeast:
		return []string{textCell(ranking.Top[0].Text), ""}
	}
	return []string{textCell(ranking.Top[0].Text), strconv.FormatUint(ranking.Top[0].Runs, 10)}
}

// valueCells returns a group's value and its kind. Any text can be a value, so only a column of its own can mark the other groups.
func valueCells(group *event.GroupStats) []string {
	switch {
	case group.Rest:
		return []string{"", "rest"}
	case group.Value == nil:
		return []string{"", "none"}
	}
	return []string{textCell(*group.Value), "value"}
}

var subtotalColumns = []string{
	"runs", "running", "completed", "waiting", "cancelled", "failed", "lost", "tool_calls", "failed_tool_calls",
	"input_tokens", "output_tokens", "cached_input_tokens", "p50_ms", "p99_ms", "estimated_usd", "cost_complete", "unpriced_models", "unmetered_models",
	"tokens_complete",
}

func subtotalCells(s *event.Subtotal) (cells []string) {
	counts := []uint64{s.CountRuns()}
	for _, status := range statuses {
		counts = append(counts, s.Runs[status])
	}
	for _, n := range append(counts, s.ToolCalls, s.FailedToolCalls, s.InputTokens, s.OutputTokens, s.CachedInputTokens) {
		cells = append(cells, strconv.FormatUint(n, 10))
	}
	for _, ms := range []*int64{s.P50Ms, s.P99Ms} {
		if ms == nil {
			cells = append(cells, "")
		} else {
			cells = append(cells, strconv.FormatInt(*ms, 10))
		}
	}
	return slices.Concat(cells, costCells(s.Cost), []string{strconv.FormatBool(!s.TokensIncomplete)})
}

func costCells(cost *event.CostEstimate) []string {
	if cost == nil {
		return []string{"", "", "", ""}
	}
	return []string{
		strconv.FormatFloat(cost.USD, 'f', -1, 64), strconv.FormatBool(cost.Complete),
		textCell(strings.Join(cost.UnpricedModels, " ")), textCell(strings.Join(cost.UnmeteredModels, " ")),
	}
}

func (r *Report) timeCell(t event.Time) string { return r.localTime(t).Format(time.RFC3339) }

// textCell puts an apostrophe before each text that a spreadsheet could run as a formula. Some spreadsheets divide a line at
// semicolons or tabs, so a cell can also begin after these.
func textCell(text string) string {
	var cell strings.Builder
	for text != "" {
		if first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(text, isIgnoredBeforeFormula)); strings.ContainsRune("=+-@＝＋－＠", first) {
			cell.WriteByte('\'')
		}
		end := len(text)
		if separator := strings.IndexAny(text, ";\t\r\n"); separator >= 0 {
			end = separator + 1
		}
		cell.WriteString(text[:end])
		text = text[end:]
	}
	return cell.String()
}

func isIgnoredBeforeFormula(r rune) bool { return unicode.IsSpace(r) || r == '"' }
