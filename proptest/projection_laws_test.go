package proptest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/projection"
)

// TestProjectionsAgree checks two laws after each event of runs and threads. They need no other implementation.
//
//   - The messages of the last snapshot have its order, except that results follow their calls.
//   - The transcript and the tool history agree on which streamed calls have a result, unless a snapshot has removed it.
func TestProjectionsAgree(t *testing.T) {
	t.Parallel()
	t.Run("corpus", func(t *testing.T) {
		for name, events := range agentrun.Corpus(t) {
			if err := checkLaws(events); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
	t.Run("conversations", rapid.MakeCheck(func(t *rapid.T) {
		var thread [][]event.Event // all runs use the same ids
		for _, c := range rapid.SliceOfN(conversations, 1, 3).Draw(t, "thread") {
			thread = append(thread, scriptOf(c).events)
		}
		if err := checkLaws(thread...); err != nil {
			t.Fatal(err)
		}
	}))
	t.Run("any valid run", rapid.MakeCheck(func(t *rapid.T) {
		if err := checkLaws(agentrun.Generate(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)))); err != nil {
			t.Fatal(err)
		}
	}))
}

func checkLaws(thread ...[]event.Event) error {
	transcript, tools := projection.New(projection.KindTranscript), projection.New(projection.KindTools)
	var snapshot []gjson.Result
	results := resultWatch{}
	for n, run := range thread {
		projection.BeginRun(transcript, event.RunID(fmt.Sprint(n)))
		projection.BeginRun(tools, event.RunID(fmt.Sprint(n)))
		for offset, e := range run {
			if e.Header.Type == event.TypeMessagesSnapshot {
				snapshot = gjson.GetBytes(withUniqueIDs(transcript, e.Raw), "messages.#(id)#").Array()
			}
			record := event.Record{Offset: event.Offset(offset), Raw: e.Raw}
			transcript.Apply(record)
			tools.Apply(record)
			messages := gjson.ParseBytes(transcript.AppendJSON(nil))
			err := hasOrderOf(snapshot, messages.Array())
			if err == nil {
				err = results.agree(e, messages.Array(), gjson.ParseBytes(tools.AppendJSON(nil)).Array())
			}
			if err != nil {
				return fmt.Errorf("run %d, offset %d: %w\nevent %s\ntranscript %s", n, offset, err, e.Raw, messages.Raw)
			}
		}
	}
	return nil
}

// withUniqueIDs returns the next event of a transcript with the ids that readers see.
func withUniqueIDs(transcript projection.Fold, raw []byte) []byte {
	checkpoint, err := transcript.MarshalBinary()
	clone := projection.New(projection.KindTranscript)
	if err == nil {
		err = clone.UnmarshalBinary(checkpoint)
	}
	if err != nil {
		panic(err)
	}
	return projection.NamesOf(clone).Event(raw)
}

func hasOrderOf(snapshot, transcript []gjson.Result) error {
	position := func(id gjson.Result) int {
		return slices.IndexFunc(transcript, func(m gjson.Result) bool { return m.Get("id").Str == id.Str })
	}
	previous := -1
	for _, listed := range snapshot {
		at := position(listed.Get("id"))
		switch call := positionOfCall(transcript, listed.Get("toolCallId").Str); {
		case at < 0:
			return fmt.Errorf("the transcript lacks %s", listed.Raw)
		case call >= 0 && (at < call || slices.ContainsFunc(transcript[call+1:at], isSpoken)):
			return fmt.Errorf("%s does not follow its call", listed.Raw)
		case call >= 0:
		case at < previous:
			return fmt.Errorf("%s is earlier than in the snapshot", listed.Raw)
		default:
			previous = at
		}
	}
	return nil
}

func isSpoken(message gjson.Result) bool {
	return !slices.Contains([]string{"tool", "reasoning", "activity"}, message.Get("role").Str)
}

// positionOfCall returns the index of the message that makes a call, or -1.
func positionOfCall(transcript []gjson.Result, id string) int {
	return slices.IndexFunc(transcript, func(m gjson.Result) bool {
		return slices.ContainsFunc(m.Get("toolCalls.#.id").Array(), func(call gjson.Result) bool { return call.Str == id })
	})
}

// resultWatch has the calls whose result was in the transcript. The value is true if a snapshot has removed it.
type resultWatch map[string]bool

// agree compares the transcript and the tool history after an event.
func (removed resultWatch) agree(e event.Event, transcript, calls []gjson.Result) error {
	for _, call := range calls {
		id := call.Get("toolCallId").Str
		hasResult := slices.ContainsFunc(transcript, func(m gjson.Result) bool { return m.Get("toolCallId").Str == id })
		if _, hadResult := removed[id]; hasResult || hadResult && e.Header.Type == event.TypeMessagesSnapshot {
			removed[id] = !hasResult
		}
		if status := call.Get("status").Str; !removed[id] && hasResult != (status == "completed" || status == "interrupted") {
			return fmt.Errorf("the call %s is %s, but a result in the transcript is %t", id, status, hasResult)
		}
	}
	return nil
}
