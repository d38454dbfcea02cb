package doctor

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Level says how bad a finding is.
type Level string

// The levels.
const (
	OK      Level = "ok"
	Warning Level = "warning" // the node works, but not well, or not for long
	Problem Level = "problem" // something does not work
)

// Finding is the result of a check.
type Finding struct {
	Level   Level  `json:"level"`
	Subject string `json:"subject"` // what was checked
	Text    string `json:"text"`
	Next    string `json:"next,omitempty"` // the next command. Every warning and every problem has one
}

// Report has the findings in the order of the checks.
type Report struct {
	Findings []Finding `json:"findings"`
}

func (r *Report) ok(subject, format string, args ...any) {
	r.Findings = append(r.Findings, Finding{OK, subject, fmt.Sprintf(format, args...), ""})
}

// add adds a warning or a problem. next is the command that helps.
func (r *Report) add(level Level, subject, next, format string, args ...any) {
	r.Findings = append(r.Findings, Finding{level, subject, fmt.Sprintf(format, args...), next})
}

// Count returns the number of findings of a level.
func (r *Report) Count(level Level) (n int) {
	for _, f := range r.Findings {
		if f.Level == level {
			n++
		}
	}
	return n
}

// Print writes the findings for people. clean makes text from other nodes and files safe for a terminal.
func (r *Report) Print(w io.Writer, clean func(string) string) {
	width := 0
	for _, f := range r.Findings {
		width = max(width, len(f.Subject))
	}
	for _, f := range r.Findings {
		fmt.Fprintf(w, "%-8s %-*s  %s\n", f.Level, width, f.Subject, clean(f.Text))
		if f.Next != "" {
			// The arrow stands under the text: behind the columns of the level (8) and the subject, and their gaps.
			fmt.Fprintf(w, "%s→ %s\n", strings.Repeat(" ", 8+1+width+2), clean(f.Next))
		}
	}
	fmt.Fprintf(w, "\n%s, %s\n", number(r.Count(Problem), "problem"), number(r.Count(Warning), "warning"))
}

func number(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// has reports whether a finding has this text.
func (r *Report) has(text string) bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Text == text })
}
