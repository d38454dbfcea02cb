package earlier

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A run that resumes an interrupt can continue steps of earlier runs, and [Find] returns their records to its host. Step records can be
// large, so the package first decides which ones are needed, without their content. This file then reads the content of only those,
// within [MaxBytes], and builds the result.
//
// A record can refer to the events directly before it, which its step has emitted. These events are read with it.

var errTooLarge = &event.TooLarge{What: "bytes in the steps of earlier runs", Limit: MaxBytes}

// maxReferredEvents is more events than can fit into MaxBytes. Records that refer to more are rejected before anything is read.
const maxReferredEvents = MaxBytes / event.Offset(len(`{"type":"X"}`))

// render reads the content of the steps' records, and returns the steps as hosts get them.
func render(log Log, steps []*step) (out event.EarlierSteps, err error) {
	var x excerpt
	referred := event.Offset(0)
	entries, outcomes := make([][]entry, len(steps)), make([]*entry, len(steps))
	for i, s := range steps {
		entries[i], outcomes[i] = s.merge()
		for _, e := range entries[i] {
			if referred += e.refers; referred > maxReferredEvents {
				return out, errTooLarge
			}
			for at := e.offset - e.refers; at <= e.offset; at++ {
				x.want(e.part.run, at)
			}
		}
		if e := outcomes[i]; e != nil && e.result != 0 && s.call != nil && !s.call.Answered {
			x.want(e.part.run, e.result)
		}
	}
	if err := x.read(log); err != nil {
		return out, err
	}
	for i, s := range steps {
		out.Steps = append(out.Steps, x.step(s, entries[i], outcomes[i]))
	}
	for _, r := range x.runs {
		out.Runs = append(out.Runs, r.ID)
	}
	return out, nil
}

// excerpt has selected events of some runs. Call want for each event, and then read.
type excerpt struct {
	runs   []*Run
	uses   map[*Run]map[event.Offset]int // how often the result contains each event
	events map[eventRef][]byte
}

type eventRef struct {
	run    *Run
	offset event.Offset
}

// want selects the event of r at an offset for the next read.
func (x *excerpt) want(r *Run, at event.Offset) {
	if x.uses == nil {
		x.uses, x.events = map[*Run]map[event.Offset]int{}, map[eventRef][]byte{}
	}
	if x.uses[r] == nil {
		x.runs, x.uses[r] = append(x.runs, r), map[event.Offset]int{}
	}
	x.uses[r][at]++
}

// read reads the wanted events, with one pass over each run.
func (x *excerpt) read(log Log) error {
	size := 0
	for _, r := range x.runs {
		offsets := slices.Sorted(maps.Keys(x.uses[r]))
		err := log.Read(r, offsets[0], func(e event.Record) bool {
			if uses := x.uses[r][e.Offset]; uses > 0 {
				size += uses * len(e.Raw)
				x.events[eventRef{r, e.Offset}] = slices.Clone(e.Raw) // otherwise it keeps its whole segment in memory
			}
			return e.Offset < offsets[len(offsets)-1] && size <= MaxBytes
		})
		if err != nil {
			return err
		}
		if size > MaxBytes {
			return errTooLarge
		}
	}
	return nil
}

// step returns one step as hosts get it. entries and outcome are the results of [step.merge].
func (x *excerpt) step(s *step, entries []entry, outcome *entry) event.EarlierStep {
	out := event.EarlierStep{RunID: cmp.Or(s.parts[0].run.First, s.parts[0].run.ID), Name: s.parts[0].name, Records: []event.EarlierRecord{}}
	for _, e := range entries {
		r := event.EarlierRecord{Event: x.content(e)}
		if e.part.name != out.Name {
			r.Event = renamed(r.Event, e.kind.nameField(), out.Name+e.inner())
		}
		for at := e.offset - e.refers; at < e.offset; at++ {
			r.Events = append(r.Events, x.events[eventRef{e.part.run, at}])
		}
		out.Records = append(out.Records, r)
	}
	if s.call == nil {
		return out
	}
	out.ToolCallID, out.Answered = s.call.ID, s.call.Answered
	if s.call.OriginalID != s.call.ID {
		out.OriginalID = s.call.OriginalID
	}
	stopped := outcome == nil && !s.mayContinue()
	if stopped {
		out.Records = append(out.Records, event.EarlierRecord{Event: fmt.Appendf(nil, `{"step":%s,"interrupted":true}`, quote(out.Name))})
	}
	switch hidden := outcome != nil && hidesOutput(outcome.name); {
	case out.Answered: // the call has its result already
	case stopped, hidden && !outcome.part.sameDecision: // with the same decision, the adapter makes the result
		out.Result = interruptedResult(s.call.ID, s.parts[len(s.parts)-1].run)
	case outcome != nil && !hidden:
		out.Result = x.result(s.call.ID, *outcome)
	}
	return out
}

// content returns the content of a step record that was read.
func (x *excerpt) content(e entry) []byte {
	return scan.Member(x.events[eventRef{e.part.run, e.offset}], "event")
}

// renamed returns the content of a record with another name, and keeps all other bytes.
func renamed(content []byte, field, name string) []byte {
	old := scan.Member(content, field)
	at := scan.Offset(content, old)
	return slices.Concat(content[:at], quote(name), content[at+len(old):])
}

// result returns the TOOL_CALL_RESULT for the outcome of a tool. If its run has none, it is made from the record.
func (x *excerpt) result(callID string, e entry) json.RawMessage {
	switch {
	case e.result != 0:
		return x.events[eventRef{e.part.run, e.result}]
	case e.kind == interruption:
		return interruptedResult(callID, e.part.run)
	case e.kind == failure:
		return resultEvent(callID, scan.Member(x.content(e), "error"), `,"metadata":{"failed":true}`)
	}
	value := scan.Member(x.content(e), "value")
	switch {
	case value == nil:
		value = quote("null")
	case !scan.IsString(value):
		value = quote(string(value))
	}
	return resultEvent(callID, value, "")
}

// interruptedResult returns the result that the cluster gives the open calls of a run that it ends.
func interruptedResult(callID string, r *Run) json.RawMessage {
	reason := event.CodeHostLost
	if r.Status == event.StatusCancelled {
		reason = "cancelled"
	}
	return resultEvent(callID, quote(`{"status":"interrupted","reason":"`+reason+`"}`), `,"metadata":{"interrupted":true}`)
}

func resultEvent(callID string, content []byte, more string) json.RawMessage {
	return fmt.Appendf(nil, `{"type":"TOOL_CALL_RESULT","messageId":%s,"toolCallId":%s,"content":%s,"role":"tool"%s}`,
		quote(callID+"-result"), quote(callID), content, more)
}
