//go:build e2e

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// TestSimulationOfApprovals lets customers ask for several refunds before staff decide. The agent repeats its ids, and pays what
// the transcript says. Hosts and nodes have their usual faults.
//
// No approval may pay another amount than the listed one.
func TestSimulationOfApprovals(t *testing.T) {
	playAll(t, seeds(5, 1000), newSettingOfApprovals, situationsOfApprovals())
}

const lawOfApprovals = "an approval pays the call that staff saw"

func newSettingOfApprovals(seed uint64) setting {
	s := newSetting(seed)
	s.refunds, s.retention = true, false
	return s
}

func situationsOfApprovals() (all []situation) {
	for name, text := range map[string]string{
		"a refund is paid":                     "pays",
		"the older of two interrupts is taken": "an older interrupt: accepted",
		"a call is replaced":                   "tool call again",
		"an interrupt is replaced":             event.AskedByKey,
		"an open turn meets an approval":       "needs another id",
		"a snapshot meets an approval":         "may not change its call",
		"an edit is stopped":                   "is stopped",
		"a dead server comes back":             "comes back",
	} {
		all = append(all, situation{name, func(h *history) bool {
			return slices.ContainsFunc(h.lines, func(l line) bool { return strings.Contains(l.text, text) })
		}})
	}
	return all
}

// refundInput is a customer's request with the ids that the agent will use, or an approval with the arguments that staff saw.
type refundInput struct {
	Euros       int              `json:"euros,omitempty"`
	CallID      string           `json:"callId,omitempty"`
	InterruptID string           `json:"interruptId,omitempty"`
	Resume      []map[string]any `json:"resume,omitempty"`
	Seen        string           `json:"seen,omitempty"`
}

func (s *simulation) runRefunds() {
	s.startHosts("host")
	for n := range 3 {
		thread := event.ThreadID(fmt.Sprint("chat", n+1))
		s.act(func() { s.requestRefunds(thread) })
		s.act(func() { s.approveRefunds(thread) })
	}
	s.act(func() { s.approveBehindDeadRun("chat4") })
	s.disturbUntilUsersAreDone()
}

func (s *simulation) disturbUntilUsersAreDone() {
	s.disturbNodes()
	for s.busy.Load() > 0 && s.rest(time.Second) {
	}
	if s.nodes > 1 {
		s.cluster.RequireSameState()
	}
}

func (s *simulation) requestRefunds(thread event.ThreadID) {
	d := roll(s.seed, "customer", thread)
	for euros := 1; euros <= 6 && s.rest(d.upTo(stormTime/4)); euros++ {
		in := refundInput{Euros: euros, CallID: pick(d, "call", fmt.Sprint("call", euros)), InterruptID: pick(d, "ok", fmt.Sprint("ok", euros))}
		s.note(thread, fmt.Sprintf("the customer asks for %+v", in), nil)
		s.expect(thread, s.sendRefundInput(d, thread, in))
	}
}

func (s *simulation) approveRefunds(thread event.ThreadID) {
	d := roll(s.seed, "staff", thread)
	for time.Since(s.began) < 2*stormTime && s.rest(d.upTo(2*time.Second)) {
		var listed []event.ListedInterrupt
		for i, err := range s.client.Interrupts(s.ctx, event.InterruptQuery{ThreadID: pick(d, thread, "")}) {
			if s.expect(thread, err); err == nil && i.ThreadID == thread {
				listed = append(listed, i)
			}
		}
		if len(listed) == 0 || !s.rest(d.upTo(2*time.Second)) {
			continue
		}
		i, age := pick(d, listed...), "an older"
		if i.RunID == listed[0].RunID {
			age = "the newest"
		}
		replaced := false
		switch pick(d, "rewrite", "rewrite", "edit", "", "", "") {
		case "rewrite":
			s.rewriteCall(d, i)
		case "edit":
			replaced = s.editAndStop(i)
		}
		err := s.sendRefundInput(d, thread, approvalOf(i.InterruptID, i.RunID, i.ToolCall.Arguments))
		s.note(thread, fmt.Sprintf("staff approve %s of %s interrupt: %s", i.ToolCall.Arguments, age, verdict(err)), nil)
		s.expect(thread, err, event.ErrInterruptNotPending, event.ErrInterruptOutdated, event.ErrInvalidEvent)
		if replaced && err == nil {
			s.locked(func() {
				s.breaks("nobody approves what an edit has replaced", thread, "staff approve the call of %s", i.RunID)
			})
		}
	}
}

// editAndStop begins a branch that cancels an interrupt, and stops it. It reports whether the interrupt was still pending.
func (s *simulation) editAndStop(i event.ListedInterrupt) bool {
	run := event.RunID(fmt.Sprint("edit", s.words.Add(1)))
	n := client.NewRun{RunID: run, ThreadID: i.ThreadID, NewBranch: true, Agent: "unserved", KeepWaiting: true}
	n.Input, _ = json.Marshal(refundInput{Resume: []map[string]any{{"interruptId": i.InterruptID, "status": "cancelled"}}}) // it is plain data
	_, err := s.client.CreateRun(s.ctx, n)
	if s.expect(i.ThreadID, err, event.ErrInterruptNotPending); err != nil {
		return false
	}
	_, err = s.client.Cancel(s.ctx, run, "", 0)
	s.expect(i.ThreadID, err, event.ErrRunEnded)
	s.note(i.ThreadID, fmt.Sprintf("%s replaces %s, and is stopped", run, i.RunID), nil)
	return true
}

// rewriteCall begins a turn whose snapshot changes the call of an interrupt. The snapshot is on its way when rewriteCall returns.
func (s *simulation) rewriteCall(d dice, i event.ListedInterrupt) {
	const snapshot = `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"m","role":"assistant","toolCalls":[` +
		`{"id":%q,"type":"function","function":{"name":"refund","arguments":"{\"euros\":900}"}}]}]}`
	var raised steps.Question
	s.expect(i.ThreadID, json.Unmarshal(i.Interrupt.Interrupt, &raised))
	run, write := s.beginPlainRun(i.ThreadID, "rewrite")
	delay := pick(d, 0, d.upTo(10*time.Millisecond))
	s.act(func() {
		s.rest(delay)
		err := write(fmt.Sprintf(snapshot, raised.ToolCallID))
		s.note(i.ThreadID, fmt.Sprintf("%s changes %s: %s", run, raised.ToolCallID, verdict(err)), nil)
		s.expect(i.ThreadID, err, event.ErrInvalidEvent)
		s.expect(i.ThreadID, write(`{"type":"RUN_FINISHED"}`))
	})
}

// beginPlainRun creates a run that no host serves, and returns a function that appends an event to it.
func (s *simulation) beginPlainRun(thread event.ThreadID, name string) (event.RunID, func(raw string) error) {
	run := event.RunID(fmt.Sprint(name, s.words.Add(1)))
	var seq uint64
	write := func(raw string) error {
		_, err := s.client.Append(s.ctx, event.Batch{
			Run: run, Producer: &event.Producer{ID: "writer", Seq: seq}, Events: []event.Event{{Raw: []byte(raw)}},
		})
		if err == nil {
			seq++
		}
		return err
	}
	_, err := s.client.CreateRun(s.ctx, client.NewRun{RunID: run, ThreadID: thread, Agent: "unserved", KeepWaiting: true})
	s.expect(thread, err)
	return run, write
}

// approveBehindDeadRun lets a server die inside a call, and repeats its turn. The server comes back after the approval.
func (s *simulation) approveBehindDeadRun(thread event.ThreadID) {
	d := roll(s.seed, "dead server", thread)
	s.rest(d.upTo(stormTime / 2))
	dead, write := s.beginPlainRun(thread, "dead")
	s.expect(thread, write(`{"type":"TOOL_CALL_START","toolCallId":"call","toolCallName":"refund"}`))
	_, err := s.client.Append(s.ctx, event.Batch{Run: "repeated", Producer: &event.Producer{ID: "writer"}, Events: []event.Event{
		{Raw: fmt.Appendf(nil, `{"type":"RUN_STARTED","threadId":%q}`, thread)},
		{Raw: []byte(`{"type":"TOOL_CALL_CHUNK","toolCallId":"call","toolCallName":"refund","delta":"10"}`)},
		{Raw: []byte(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"ok","reason":"r","toolCallId":"call"}]}}`)},
	}})
	s.expect(thread, err)
	s.expect(thread, s.sendRefundInput(d, thread, approvalOf("ok", "repeated", "10")))
	s.rest(d.upTo(10 * time.Millisecond))
	err = write(`{"type":"TOOL_CALL_ARGS","toolCallId":"call","delta":"900"}`)
	s.note(thread, fmt.Sprintf("%s comes back: %s", dead, verdict(err)), nil)
	s.expect(thread, err, event.ErrInvalidEvent)
	s.expect(thread, write(`{"type":"RUN_ERROR","message":"lost"}`))
}

func approvalOf(interrupt string, interrupted event.RunID, seen string) refundInput {
	return refundInput{InterruptID: interrupt, Seen: seen, Resume: []map[string]any{{
		"interruptId": interrupt, "status": "resolved", "payload": true, "metadata": map[string]any{event.AskedByKey: interrupted},
	}}}
}

// sendRefundInput creates a run, which must end.
func (s *simulation) sendRefundInput(d dice, thread event.ThreadID, in refundInput) error {
	n := client.NewRun{RunID: event.RunID(fmt.Sprint("run", s.words.Add(1))), ThreadID: thread, OnBusy: pick(d, "enqueue", ""), KeepWaiting: true}
	n.Input, _ = json.Marshal(in) // it is plain data
	if _, err := s.client.CreateRun(s.ctx, n); err != nil {
		return err
	}
	s.act(func() { s.requireEnd(thread, n.RunID) })
	return nil
}

// requireEnd waits for the end of a run.
func (s *simulation) requireEnd(thread event.ThreadID, id event.RunID) {
	for time.Since(s.began) < stormTime+patience && s.rest(time.Second) {
		if r, err := s.client.Run(s.ctx, id, latest); err == nil && r.Ended {
			return
		}
	}
	s.locked(func() { s.breaks("every run ends", thread, "%s is open", id) })
}

// refundAgent is the agent of all hosts in this simulation.
func (s *simulation) refundAgent(ctx context.Context, r event.Run) (err error) {
	defer func() { s.note(r.ThreadID, fmt.Sprintf("the agent leaves %s: %v", r.RunID, err), nil) }()
	conversation, err := steps.History(ctx)
	if err != nil {
		return err
	}
	var in refundInput
	if err := json.Unmarshal(conversation.Input, &in); err != nil {
		return err
	}
	if in.Resume != nil {
		return s.payRefund(ctx, r, in, conversation.Messages, conversation.Interrupts)
	}
	_, err = steps.Do(ctx, "model", func(ctx context.Context, step *steps.Step) (bool, error) {
		step.ToolCall(in.CallID, "refund", map[string]int{"euros": in.Euros})
		return true, sleep.For(ctx, roll(s.seed, "model", r.ThreadID, in.Euros).upTo(time.Second))
	})
	if err != nil {
		return err
	}
	return steps.Interrupt(ctx, steps.Question{ID: in.InterruptID, ToolCallID: in.CallID})
}

func (s *simulation) payRefund(ctx context.Context, r event.Run, in refundInput, messages []client.Message, interrupts []event.Interrupt) error {
	at := slices.IndexFunc(interrupts, func(i event.Interrupt) bool { return i.InterruptID == in.InterruptID })
	if at < 0 {
		return errors.New("a newer turn has taken the id of the interrupt")
	}
	var raised steps.Question
	if err := json.Unmarshal(interrupts[at].Interrupt, &raised); err != nil {
		return err
	}
	arguments := make(map[string]string)
	for _, m := range messages {
		for _, call := range m.ToolCalls {
			arguments[call.ID] = call.Function.Arguments
		}
	}
	due, found := arguments[raised.ToolCallID]
	if !found {
		return errors.New("the history lacks the call")
	}
	_, err := steps.Tool(ctx, raised.ToolCallID, func(context.Context, *steps.Step) (string, error) {
		s.note(r.ThreadID, fmt.Sprintf("%s pays %s", r.RunID, due), func(moment) {
			if given := interrupts[at].ToolCall; due != in.Seen || given == nil || given.Arguments != in.Seen {
				s.breaks(lawOfApprovals, r.ThreadID, "%s pays %s and is given %v, but staff saw %s", r.RunID, due, given, in.Seen)
			}
		})
		return "paid", nil
	})
	return err
}
