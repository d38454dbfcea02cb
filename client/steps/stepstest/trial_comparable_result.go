package stepstest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// report is what a trial has left behind. A trial is one execution of the agent in a crash test. This file reads its runs from
// the log, and reduces them to what two trials must have in common. So it masks the ids, which are new in each trial.
type report struct {
	// history is what its hosts have done: the crash, and the effects.
	history
	runs []runReport // the first run, and then the others in an order that each trial has
	last runReport   // the first run, or the one that has resumed its last interrupt
	mask mask
}

// runReport is the comparable form of one run.
type runReport struct {
	who        string // names the run in messages. It is empty for the first one
	status     event.Status
	code       string // of its error
	failure    string // the text of its error, for messages. It is not compared
	result     any
	transcript []string // as JSON
	interrupts []string // as sorted JSON
	parallel   bool     // its messages have no fixed order
}

// storedRun is a run with what [trial.read] has read about it from the cluster.
type storedRun struct {
	event.Run
	input      json.RawMessage // of a child
	messages   []client.Message
	interrupts []event.Interrupt
}

// report reads the runs of a trial whose hosts have stopped.
func (t *trial) report(ctx context.Context, runs []event.Run) (*report, error) {
	all := make([]storedRun, len(runs))
	for i, run := range runs {
		var err error
		if all[i], err = t.read(ctx, run); err != nil {
			return nil, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// Collect the ids to mask, beginning with the keys of all steps. Also collect the name and the arguments of each tool call.
	ids, calls := slices.Clone(t.keys), map[string]any{}
	for _, s := range all {
		ids = append(ids, string(s.RunID), string(s.ThreadID))
		for _, m := range s.messages {
			ids = append(ids, m.ID)
			for _, c := range m.ToolCalls {
				ids, calls[c.ID] = append(ids, c.ID), c.Function
			}
		}
		for _, q := range s.interrupts {
			ids = append(ids, q.InterruptID)
		}
	}
	r := &report{history: t.history, mask: newMask(ids)}
	for i, s := range all {
		one := r.describe(s, calls)
		one.who, one.parallel = t.nameOf(all, i, r.mask), t.parallel[s.RunID]
		// Prefer the text of the error that the agent has returned in this process. Readers of the run do not get that one.
		if err := t.failures[s.RunID]; err != nil && s.Error != nil {
			one.failure = err.Error()
		}
		r.runs = append(r.runs, one)
		// t.thread() is the thread of the first run. The runs of all other threads are children.
		if s.ThreadID == t.thread() {
			r.last = one
		}
	}
	// Children can be created in any order. So sort the runs by their names, and those with the same name by their content.
	order := func(r runReport) string {
		return show([]any{r.status, r.result, slices.Sorted(slices.Values(r.transcript)), r.interrupts})
	}
	slices.SortStableFunc(r.runs, func(a, b runReport) int { return cmp.Or(cmp.Compare(a.who, b.who), cmp.Compare(order(a), order(b))) })
	return r, nil
}

// read reads a run with its messages. It adds the interrupts of a run that waits, and the input of a child.
func (t *trial) read(ctx context.Context, listed event.Run) (s storedRun, err error) {
	if s.Run, err = t.client.Run(ctx, listed.RunID, client.View{}); err != nil {
		return s, err
	}
	transcript, err := t.client.Transcript(ctx, s.RunID, client.View{})
	if s.messages = transcript.Messages; err == nil && s.Status == event.StatusWaiting {
		var thread client.Thread
		thread, err = t.client.Thread(ctx, s.ThreadID, client.ThreadQuery{Limit: 1, Messages: new(0)})
		s.interrupts = slices.DeleteFunc(thread.Interrupts, func(q event.Interrupt) bool { return q.RunID != s.RunID })
	}
	if err != nil || s.ThreadID == t.thread() {
		return s, err
	}
	page, err := t.client.Events(ctx, s.RunID, client.EventsQuery{Limit: 1})
	if len(page.Records) > 0 {
		var started struct{ Input json.RawMessage }
		err = json.Unmarshal(page.Records[0].Raw, &started)
		s.input = started.Input
	}
	return s, err
}

// nameOf returns a name for the run all[at] that is the same in each trial, such as "the run after decision 1" or "the child
// research with the input {…}". It is empty for the first run.
func (t *trial) nameOf(all []storedRun, at int, m mask) string {
	// thread has the runs of the same thread up to this one. Each run after the first has resumed an interrupt.
	thread := slices.DeleteFunc(slices.Clone(all[:at+1]), func(s storedRun) bool { return s.ThreadID != all[at].ThreadID })
	after := ""
	if len(thread) > 1 {
		after = fmt.Sprint(" after decision ", len(thread)-1)
	}
	switch first := thread[0]; {
	case first.ThreadID != t.thread():
		input := fieldsOf(first.input)
		delete(input, "runId")
		delete(input, "threadId")
		return fmt.Sprintf("%s with the input %s%s", strings.TrimSpace("the child "+string(first.Agent)), show(m.value(input)), after)
	case after != "":
		return "the run" + after
	}
	return ""
}

// describe returns what readers see of a run. calls has the function of each tool call.
func (r *report) describe(s storedRun, calls map[string]any) runReport {
	one := runReport{status: s.Status, result: r.mask.value(decoded(s.Result))}
	if s.Error != nil {
		one.code, one.failure = s.Error.Code, s.Error.Message
	}
	if s.Status == event.StatusCancelled || one.code == event.CodeRunTimeout {
		return one // its messages depend on when it was stopped, so they are not compared
	}
	for _, m := range s.messages {
		all := fieldsOf(m.Raw)
		metadata, _ := all["metadata"].(map[string]any)
		seen := only(all, "role", "name", "content", "error")
		maps.Copy(seen, only(metadata, "failed", "interrupted", "denied"))
		for _, c := range m.ToolCalls {
			made, _ := seen["calls"].([]any)
			seen["calls"] = append(made, c.Function)
		}
		if function := calls[m.ToolCallID]; function != nil {
			// A tool's result names its call by an id, which is masked. So compare the call's name and arguments instead.
			seen["answers"] = function
		}
		one.transcript = append(one.transcript, r.mask.text(seen))
	}
	for _, q := range s.interrupts {
		all := fieldsOf(q.Interrupt)
		seen := only(all, "reason", "message")
		if id, ok := all["toolCallId"].(string); ok {
			seen["call"] = calls[id]
		}
		one.interrupts = append(one.interrupts, r.mask.text(seen))
	}
	slices.Sort(one.interrupts)
	return one
}

// decoded returns a JSON value with all digits of its numbers. It is nil if raw is empty.
func decoded(raw []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	_ = d.Decode(&v) // the cluster has checked it
	return v
}

func fieldsOf(raw []byte) map[string]any {
	m, _ := decoded(raw).(map[string]any)
	return m
}

func only(all map[string]any, names ...string) map[string]any {
	some := map[string]any{}
	for _, name := range names {
		if v, ok := all[name]; ok {
			some[name] = v
		}
	}
	return some
}

// show returns the JSON of a value that came from JSON, with sorted fields.
func show(v any) string {
	raw, _ := rawjson.Marshal(v) // such a value can always be encoded
	return string(raw)
}
