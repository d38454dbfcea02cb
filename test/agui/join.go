package main

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
)

// joined is what a client gets when it joins a run, and the run's transcript at the end.
type joined struct {
	Refused  string              `json:"refused,omitempty"` // why a strict run rejects the events
	Clients  [][]json.RawMessage `json:"clients"`
	Messages json.RawMessage     `json:"messages"`
}

// join lets clients join a run at no more than most positions, including its start. With strict, the run has
// only what a strict run accepts.
func join(events []json.RawMessage, most int, strict bool) joined {
	var j joined
	var rules grammar.Rules
	var at grammar.Progress
	var taken []json.RawMessage
	for i, raw := range events {
		e, err := event.ParseEvent(raw)
		if err != nil {
			return joined{Refused: err.Error()}
		}
		if i == 0 { // the first event names the run
			rules = grammar.Rules{Strict: true, Run: e.Header.RunID, Thread: e.Header.ThreadID, Reuse: true}
		}
		walk := grammar.NewWalk(at, rules)
		if reason := walk.Take(&e.Header); reason != "" && strict {
			continue
		} else if reason != "" && j.Refused == "" {
			j.Refused = reason
		}
		at = walk.Progress
		taken = append(taken, e.Raw)
	}
	events = taken
	step := max(1, (len(events)+most-1)/most)
	for at := 0; at < len(events); at += step {
		j.Clients = append(j.Clients, joinAt(events, at))
	}
	j.Messages = transcriptOf(events).AppendJSON(nil)
	return j
}

func joinAt(events []json.RawMessage, at int) (sent []json.RawMessage) {
	transcript, state := transcriptOf(events[:at]), projection.New(projection.KindState)
	foldTo(state, events[:at])
	var prelude [][]byte
	if at > 0 {
		prelude = connect.CatchUp("r", "t", transcript, state, nil)
	}
	client := connect.Join("r", "t", transcript)
	for _, e := range prelude {
		sent = appendAll(sent, client.Tell(e))
	}
	for i := at; i < len(events); i++ {
		switch {
		case connect.Withdraws(events[i]):
			sent = appendAll(sent, client.Withdrawal(events[i], transcriptOf(events[:i+1])))
		case connect.IsSnapshot(events[i]):
			sent = appendAll(sent, client.Snapshot(events[i], transcriptOf(events[:i])))
		default:
			sent = appendAll(sent, client.Event(events[i]))
		}
	}
	return sent
}

func transcriptOf(events []json.RawMessage) projection.Fold {
	transcript := projection.New(projection.KindTranscript)
	foldTo(transcript, events)
	return transcript
}

func foldTo(f projection.Fold, events []json.RawMessage) {
	for i, raw := range events {
		f.Apply(event.Record{Offset: event.Offset(i), Raw: raw})
	}
}

func appendAll(to []json.RawMessage, events [][]byte) []json.RawMessage {
	for _, e := range events {
		to = append(to, e)
	}
	return to
}
