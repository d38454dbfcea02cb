package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "strict:", err)
		os.Exit(1)
	}
}

// stored is the content of a strict run with these events, or the reason why it rejects them.
type stored struct {
	Refused string            `json:"refused,omitempty"`
	Events  []json.RawMessage `json:"events,omitempty"`
}

func run(in io.Reader, out io.Writer) error {
	lines := bufio.NewReaderSize(in, 1<<20)
	w := bufio.NewWriter(out)
	defer w.Flush()
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 1 {
			var events []json.RawMessage
			if err := json.Unmarshal(line, &events); err != nil {
				return fmt.Errorf("read a run: %w", err)
			}
			if err := enc.Encode(store(events)); err != nil {
				return fmt.Errorf("write an answer: %w", err)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read runs: %w", err)
		}
	}
}

func store(events []json.RawMessage) stored {
	var s stored
	walk := grammar.NewWalk(grammar.Progress{}, grammar.Rules{Strict: true, Run: "r", Thread: "t", Reuse: true})
	for _, raw := range events {
		e, err := event.ParseEvent(raw)
		if err != nil {
			return stored{Refused: err.Error()}
		}
		if reason := walk.Take(&e.Header); reason != "" {
			return stored{Refused: reason}
		}
		s.Events = append(s.Events, e.Raw)
	}
	return s
}
