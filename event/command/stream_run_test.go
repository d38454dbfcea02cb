package command

import (
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func genRunStreamCommand(t *rapid.T, run event.RunID) Command {
	e := genEvent().Draw(t, "event")
	return rapid.SampledFrom([]Command{
		&OpenRunStream{Run: run, Holder: "h", LeaseMs: 1500, TakeoverMs: new(int64(9)), Messages: RunMessages{Events: []event.Event{e}}, Key: event.IdempotencyKey{1}},
		&OpenRunStream{Run: run, Thread: "thread", Records: true, Closed: rapid.Bool().Draw(t, "closed")},
		&OpenRunStream{Run: run, Epoch: new(event.Epoch(3)), Closed: true, Messages: RunMessages{Events: []event.Event{e, e}, Seqs: []uint64{0, 1 << 52}}},
		&AppendRunStream{Run: run, Epoch: new(event.Epoch(3)), Holder: "h", LeaseMs: 1, Messages: RunMessages{Events: []event.Event{e}, Seqs: []uint64{7}}, Seq: "x",
			Producer: &event.Producer{ID: "p", Epoch: 1, Seq: 2}},
		&AppendRunStream{Run: run, Close: true},
	}).Draw(t, "run stream command")
}

func goldenRunStreamCommands() map[string]Command {
	raw := []byte(`{"v":1,"seq":4,"chunk":{"type":"RUN_STARTED","runId":"r1"}}`)
	m := RunMessages{Events: []event.Event{{Raw: raw, Header: event.Header{Type: event.TypeRunStarted, RunID: "r1"}}}, Seqs: []uint64{4}}
	return map[string]Command{
		"open_run_stream": &OpenRunStream{Run: "r1", Epoch: new(event.Epoch(2)), Holder: "h", LeaseMs: 1500, TakeoverMs: new(int64(60_000)), Closed: true,
			Messages: m, Key: event.IdempotencyKey{1, 2}},
		"open_empty_run_stream":     &OpenRunStream{Run: "r1", Holder: "h", LeaseMs: 1500, Records: true},
		"open_run_stream_of_thread": &OpenRunStream{Run: "r1", Thread: "t1", Holder: "h", LeaseMs: 1500},
		"append_run_stream": &AppendRunStream{Run: "r1", Epoch: new(event.Epoch(2)), Holder: "h", LeaseMs: 1500, Messages: m, Close: true, Seq: "007",
			Producer: &event.Producer{ID: "p", Epoch: 1, Seq: 2}},
	}
}
