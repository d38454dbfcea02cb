package importer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

// stream turns a short form into events, one for each word. A word is a kind, then "=subject", then "@run".
func stream(words string) string {
	kinds := map[string]string{
		"start": "RUN_STARTED", "finish": "RUN_FINISHED", "error": "RUN_ERROR", "x": "CUSTOM", "call": "TOOL_CALL_START",
		"result": "TOOL_CALL_RESULT", "say": "TEXT_MESSAGE_START", "text": "TEXT_MESSAGE_CONTENT", "chunk": "TEXT_MESSAGE_CHUNK",
	}
	var b strings.Builder
	for word := range strings.FieldsSeq(words) {
		word, run, _ := strings.Cut(word, "@")
		kind, id, _ := strings.Cut(word, "=")
		fmt.Fprintf(&b, `{"type":%q,"runId":%q,"messageId":%q,"toolCallId":%[3]q}`+"\n", kinds[kind], run, id)
	}
	return b.String()
}

// divide returns the id and the lines of each run in a short form, or the error.
func divide(t *testing.T, words string) string {
	var runs []string
	l, err := readLayout(t.Context(), strings.NewReader(stream(words)))
	if err == nil {
		err = l.eachRecording(strings.NewReader(stream(words)), func(r *recording) error {
			var lines []int
			for _, e := range r.events {
				lines = append(lines, e.Line)
			}
			text := fmt.Sprint(r.run, lines)
			if r.inside != nil {
				text += " in " + r.inside.id
			}
			if r.afterEnd > 0 {
				text += fmt.Sprint(" late ", r.afterEnd)
			}
			runs = append(runs, text)
			return nil
		})
	}
	if err != nil {
		cause, _, _ := strings.Cut(err.Error(), " at the same time")
		return cause
	}
	return strings.Join(runs, ", ")
}

func TestLayout(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, words, want string }{
		{"one after the other", "start@a x finish@a start@b x error", "a[1 2 3], b[4 5 6]"},
		{"no end", "start@a x start@b x finish x start@c finish", "a[1 2], b[3 4 5] late 1, c[7 8]"},
		{"a restart with the same ids", "start@a say=m text=m start@a say=m text=m error finish@a", "a[1 2 3], a[4 5 6 7] late 1"},
		{"a restart with chunks", "start@a chunk=m start@b chunk=m finish", "a[1 2], b[3 4 5]"},
		{"the next run has the result", "start@a call=c start@b result=c finish", "a[1 2], b[3 4 5]"},
		{"an end with another id", "start@a finish@z start@b x finish@a", "a[1 2], b[3 4 5]"},
		{"a subagent", "start@a x start@b x finish@b x finish@a", "a[1 2 6 7], b[3 4 5] in a"},
		{"two levels", "start@a start@b start@c x finish x finish@b x finish@a", "a[1 8 9], b[2 6 7] in a, c[3 4 5] in b"},
		{"two subagents", "start@a start@b x finish x start@c x finish finish@a", "a[1 5 9], b[2 3 4] in a, c[6 7 8] in a"},
		{"a subagent that ends twice", "start@a start@b error finish@z x finish@a", "a[1 5 6], b[2 3] in a late 1"},
		{"an error after a subagent", "start@a call=c start@b finish@b result=c x error", "a[1 2 5 6 7], b[3 4]"},
		{"a subagent with the same message id", "start@a say=m text=m start@b say=m text=m finish@b finish@a", "a[1 2 3 8], b[4 5 6 7] in a"},
		{"together, with run ids", "start@a start@b x@a x@b finish@a x finish", "a[1 3 5], b[2 4 6 7]"},
		{"together, with message ids", "start@a say=m start@b text=m finish@b finish@a", "a[1 2 4 6], b[3 5]"},
		{"ends that cross", "start@a start@b x finish@a finish@b", `line 3: runs "a" and "b" write`},
		{"a subagent without an end", "start@a start@b x x finish@a", `line 3: runs "a" and "b" write`},
		{"mixed messages", "start@a say=m start@b say=n text=m finish@b finish@a", `line 4: runs "a" and "b" write`},
		{"mixed chunks", "start@a chunk=m start@b chunk=m finish@b finish@a", `line 4: runs "a" and "b" write`},
		{"an error of either run", "start@a start@b x@a error x@b finish@b", `line 4: runs "a" and "b" write`},
	} {
		if got := divide(t, c.words); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// If all events name their runs, any mixture of runs is divided into these runs.
func TestLayoutOfMixedRuns(t *testing.T) {
	t.Parallel()
	for _, seed := range tier.Seeds(100, 100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var (
			words []string
			lines [][]int // of each run
			open  []int
		)
		for line := 1; line <= 30; line++ {
			kind := []string{"start", "finish", "x", "say=m", "chunk=m"}[random.IntN(5)]
			run := len(lines)
			if kind == "start" || len(open) == 0 {
				kind, lines, open = "start", append(lines, nil), append(open, run)
			} else {
				run = open[random.IntN(len(open))]
			}
			if kind == "finish" {
				open = slices.DeleteFunc(open, func(n int) bool { return n == run })
			}
			words, lines[run] = append(words, fmt.Sprint(kind, "@r", run)), append(lines[run], line)
		}
		var want []string
		for run := range lines {
			want = append(want, fmt.Sprintf("r%d%v", run, lines[run]))
		}
		if got := divide(t, strings.Join(words, " ")); got != strings.Join(want, ", ") {
			t.Fatalf("%s\ngot  %s\nwant %s", words, got, want)
		}
	}
}

// For any order of events, each one is in a run or counted as late, or the file is rejected.
func TestLayoutLosesNothing(t *testing.T) {
	t.Parallel()
	kinds := strings.Fields("start start finish error x call=c result=c say=m text=m chunk=m")
	for _, seed := range tier.Seeds(500, 500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var words string
		for range 10 {
			words += kinds[random.IntN(len(kinds))] + []string{" ", " ", "@a ", "@b "}[random.IntN(4)]
		}
		l, err := readLayout(t.Context(), strings.NewReader(stream(words)))
		if err != nil {
			continue
		}
		n := 0
		err = l.eachRecording(strings.NewReader(stream(words)), func(r *recording) error {
			n += len(r.events) + r.afterEnd
			return nil
		})
		if err != nil || n != 10 {
			t.Fatalf("%s: %d events, %v", words, n, err)
		}
	}
}

func TestFileChangesAfterItsLayout(t *testing.T) {
	t.Parallel()
	l := must(readLayout(t.Context(), strings.NewReader(stream("start@a x"))))
	for words, fails := range map[string]bool{"start@a x x finish": false, "start@a": true, "start@a finish": true} {
		if err := l.eachRecording(strings.NewReader(stream(words)), func(*recording) error { return nil }); (err != nil) != fails {
			t.Errorf("%s: %v", words, err)
		}
	}
}

func TestFileOfAnotherProgram(t *testing.T) {
	t.Parallel()
	if _, err := readLayout(t.Context(), strings.NewReader(`{"type":"user","message":{}}`+"\n"+`{"type":"assistant"}`)); err != errNotAGUI {
		t.Error(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
