package command

import (
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func genStreamCommand(t *rapid.T) Command {
	messages := rapid.SliceOfN(rapid.SliceOfN(rapid.Byte(), 0, 9), 1, 3).Draw(t, "messages")
	return rapid.SampledFrom([]Command{
		&CreateStream{Name: "s/a", ContentType: "text/plain", TTLSeconds: new(int64(60)), Closed: true, Messages: messages, Key: event.IdempotencyKey{4}},
		&CreateStream{Name: "s", ExpiresAt: new(event.Time(1)), Fork: &Fork{Source: "r", OfRun: true, Generation: "g", At: new(event.Offset(3)), Requested: new(event.Offset(2)), Sub: 1}},
		&CreateStream{Name: "s", Fork: &Fork{Source: "o"}},
		&AppendStream{Name: "s", ContentType: JSONContentType, Messages: messages, Close: true, Seq: "\x00a", Producer: &event.Producer{ID: "p", Epoch: 1, Seq: 2}},
		&AppendStream{Name: "s", Close: true}, DeleteStream{"s"}, TouchStream{"s", "g"}, ExpireStream{"s", "g"},
	}).Draw(t, "stream command")
}

func goldenStreamCommands() map[string]Command {
	return map[string]Command{
		"create_stream": &CreateStream{Name: "chat/1", ContentType: "text/plain", TTLSeconds: new(int64(60)), Closed: true,
			Messages: [][]byte{[]byte("one"), []byte("two")}, Key: event.IdempotencyKey{1, 2}},
		"create_fork": &CreateStream{Name: "chat/2", ExpiresAt: new(event.Time(1_700_000_000_000)),
			Fork: &Fork{Source: "r1", OfRun: true, Generation: "g1", At: new(event.Offset(300)), Requested: new(event.Offset(299)), Sub: 1}},
		"append_stream": &AppendStream{Name: "chat/1", ContentType: JSONContentType, Messages: [][]byte{[]byte(`{"a":1}`)}, Close: true, Seq: "007",
			Producer: &event.Producer{ID: "p", Epoch: 1, Seq: 2}},
		"delete_stream": DeleteStream{"chat/1"},
		"touch_stream":  TouchStream{"chat/1", "g1"},
		"expire_stream": ExpireStream{"chat/1", "g1"},
	}
}

func fullStreamRefusals() []event.Refusal {
	return []event.Refusal{
		&event.StreamNotFound{}, &event.StreamGone{}, &event.StreamExists{What: "ttl"}, &event.StreamClosed{Tail: 4}, &event.ContentTypeConflict{ContentType: "text/plain"},
		&event.StreamSeqConflict{LastSeq: "9"}, &event.ProducerReset{ProducerEpoch: 3}, &event.ForkSource{Gone: true}, &event.ForkOffset{Tail: 8},
	}
}

func genStreamResult(t *rapid.T) *StreamResult {
	return &StreamResult{
		Stream: Stream{Name: "s", Generation: "g", ContentType: "text/plain", Tail: event.Offset(rapid.Uint64Range(0, 1<<50).Draw(t, "stream tail")), Closed: true,
			TTLSeconds: new(int64(0)), ExpiresAt: new(event.Time(5)), IdleMs: 7, Fork: &Fork{Source: "o", At: new(event.Offset(0))}, Gone: true, LastSeq: "z"},
		Duplicate: rapid.Bool().Draw(t, "stream dup"), ProducerEpoch: 1, ProducerSeq: rapid.Uint64().Draw(t, "seq"),
	}
}
