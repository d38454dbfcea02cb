package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
)

func main() {
	preludes := flag.Bool("preludes", false, "also write what a client that joins before each event is sent")
	joins := flag.Int("joins", 0, "instead write what clients are sent that join at up to `N` places of the run")
	strict := flag.Bool("strict", false, "with -joins, leave out the events that a strict run rejects")
	flag.Parse()
	tell := func(events []json.RawMessage, held []string) any { return fold(events, held, *preludes) }
	if *joins > 0 {
		tell = func(events []json.RawMessage, _ []string) any { return join(events, *joins, *strict) }
	}
	if err := run(os.Stdin, os.Stdout, tell); err != nil {
		fmt.Fprintln(os.Stderr, "agui:", err)
		os.Exit(1)
	}
}

type folded struct {
	Messages json.RawMessage `json:"messages"`
	State    json.RawMessage `json:"state"`
}

type output struct {
	Events   []json.RawMessage   `json:"events"`
	Prefixes []folded            `json:"prefixes"`
	Preludes [][]json.RawMessage `json:"preludes,omitempty"`
}

func run(in io.Reader, out io.Writer, tell func(events []json.RawMessage, held []string) any) error {
	lines := bufio.NewReaderSize(in, 1<<20)
	w := bufio.NewWriter(out)
	defer w.Flush()
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 1 {
			var r struct {
				Events []json.RawMessage
				Held   []string
			}
			if err := json.Unmarshal(line, &r); err != nil {
				return fmt.Errorf("read a run: %w", err)
			}
			if err := enc.Encode(tell(r.Events, r.Held)); err != nil {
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

func fold(events []json.RawMessage, held []string, preludes bool) output {
	transcript, state := projection.New(projection.KindTranscript), projection.New(projection.KindState)
	names := projection.NamesOf(projection.New(projection.KindTranscript))
	var a output
	for i, raw := range events {
		if preludes && i > 0 { // before the first event there is nothing to join
			var p []json.RawMessage
			for _, e := range connect.CatchUp("r", "t", transcript, state, held) {
				p = append(p, e)
			}
			a.Preludes = append(a.Preludes, p)
		}
		a.Events = append(a.Events, names.Event(raw))
		r := event.Record{Offset: event.Offset(i), Raw: raw}
		transcript.Apply(r)
		state.Apply(r)
		a.Prefixes = append(a.Prefixes, folded{transcript.AppendJSON(nil), state.AppendJSON(nil)})
	}
	return a
}
