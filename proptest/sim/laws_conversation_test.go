//go:build e2e

package sim

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// messagesAreReceivedOnce: a message is received by one inbox, or becomes a turn. It can be lost only after a cancel, or if the
// run that took it did not finish.
func messagesAreReceivedOnce(c court) {
	for _, a := range c.asks {
		r := c.run(event.RunID(a.job.Label))
		received := where(c.outcomes, func(o *outcome) bool {
			return o.Op == program.OpInbox && slices.Contains(strings.Fields(o.value), a.job.Label)
		})
		inboxes, turns := len(groups(received, func(o *outcome) string { return o.Label })), min(len(c.staysOf(r)), 1)
		switch taker := c.runs[r.last.TakenBy]; {
		case r.changes == nil:
			c.objects(a.thread, "%s has no run", a.job.Label)
		case inboxes+turns > 1:
			c.objects(a.thread, "%s has %d turns, and is received by %v", a.job.Label, turns, received)
		case taker != nil && inboxes == 0 && slices.ContainsFunc(c.created, func(later *run) bool { return later.finished() && slices.Contains(c.chain(later), taker) }):
			c.objects(a.thread, "%s has taken %s, and its agent has not received it", taker.id, a.job.Label)
		}
	}
}

func runsTakeTurns(c court) {
	for _, r := range c.created {
		began := r.first(event.ChangeAcquired)
		for _, other := range c.inThread(r.thread) {
			had := other.first(event.ChangeAcquired)
			if began != nil && had != nil && had.Offset < began.Offset && (other.end() == nil || other.end().Offset > began.Offset) {
				c.objects(r.thread, "%s begins before the end of %s", r.id, other.id)
			}
		}
	}
}

// readersSeeNoFault: the transcript, the tool history and the state of a finished run are those of a run without faults that gets
// the same results. Only the order of parallel steps is free.
func readersSeeNoFault(c court) {
	for _, r := range c.created {
		if r.result == nil || c.lastStay(r) == nil {
			continue
		}
		own := func(s *stay) bool { return s.origin() == c.lastStay(r).origin() }
		attempts := where(c.attempts, func(a *attempt) bool { return own(a.stay) })
		outcomes := where(c.lastingOutcomes(), func(o *outcome) bool { return own(o.stay) })
		said := checkTexts(c, r, "assistant", attempts, outcomes)
		checkTexts(c, r, "reasoning", attempts, outcomes)
		checkTools(c, r, outcomes)
		checkUserMessages(c, r)
		checkConversations(c, r)
		checkPages(c, r)
		if isFirst := r.last.RetryOf == ""; isFirst && len(said) > 0 && !slices.ContainsFunc(said, func(a *attempt) bool {
			return r.result.state == `"`+a.word+`"` && !slices.ContainsFunc(said, func(later *attempt) bool { return later.Follows(a.Site) })
		}) {
			c.objects(r.thread, "%s has the state %s after %v", r.id, r.result.state, said)
		}
	}
}

// checkTexts returns the attempts whose messages with a role are in the transcript.
func checkTexts(c court, r *run, role string, attempts []*attempt, outcomes []*outcome) (said []*attempt) {
	ending := map[string]string{"assistant": "."}[role]
	for _, m := range r.result.messages {
		at := slices.IndexFunc(attempts, func(a *attempt) bool { return a.word == strings.TrimSuffix(m.Text(), ".") })
		if m.Role != role || at < 0 {
			continue
		}
		a := attempts[at]
		if a.end != returned || m.Text() != a.word+ending || slices.ContainsFunc(said, func(b *attempt) bool { return b.Site == a.Site }) {
			c.objects(r.thread, "the transcript of %s has %q of %v", r.id, m.Text(), a)
		}
		if at := slices.IndexFunc(said, func(b *attempt) bool { return b.Follows(a.Site) }); at >= 0 && c.ranOnce(r, a) {
			c.objects(r.thread, "the transcript of %s has %v before %v", r.id, said[at], a)
		}
		said = append(said, a)
	}
	for _, o := range outcomes {
		speaks := role == "assistant" && o.Speaks || role == "reasoning" && o.Thinks
		isOwn := slices.ContainsFunc(attempts, func(a *attempt) bool { return a.word == o.value })
		if speaks && isOwn && !slices.ContainsFunc(said, func(a *attempt) bool { return a.word == o.value }) {
			c.objects(r.thread, "the transcript of %s lacks the %s message of %v", r.id, role, o)
		}
	}
	return said
}

// ranOnce reports whether no retry can have run a step after those that follow it.
func (h *history) ranOnce(r *run, a *attempt) bool {
	return r.last.RetryOf == "" && !a.Within(func(p *program.Site) bool { return p.Retry != nil && p != a.Site })
}

// checkTools compares the result of each call with what the agent has got last.
func checkTools(c court, r *run, outcomes []*outcome) {
	tools := where(outcomes, func(o *outcome) bool { return o.Op == program.OpTool && o.stay.RunID == r.id && !o.AfterDecision })
	for _, all := range groups(tools, func(o *outcome) string { return o.Label }) {
		o := all[len(all)-1]
		want := o.value
		if o.failure != nil {
			want = resultForReaders(o.failure)
		} else if o.JSON {
			raw, _ := json.Marshal(word{o.value, true}) // it is plain data
			want = string(raw)
		}
		results := where(r.result.messages, func(m client.Message) bool {
			// After a cut, a call uses its id again, and the transcript adds the number of its run.
			return m.ToolCallID == o.Name || slices.ContainsFunc(c.chain(r), c.wasCut) && strings.HasPrefix(m.ToolCallID, o.Name+"--r")
		})
		if len(results) != 1 || results[0].Text() != want {
			c.objects(r.thread, "the transcript of %s has %d results for %v: %s", r.id, len(results), o, texts(results))
		}
		calls := where(r.result.calls, func(call client.ToolCall) bool { return call.ToolCallID == o.Name })
		if r.last.RetryOf == "" && (len(calls) != 1 || calls[0].ResultText() != want) {
			c.objects(r.thread, "the tool history of %s has %+v for %v", r.id, calls, o)
		}
	}
}

// resultForReaders returns what readers get for a tool's failure: runlog's own texts, but never the program's.
func resultForReaders(failure *steps.Error) string {
	hasTimedOut := failure.Code == event.CodeStepTimeout && failure.RunID == ""
	if hasTimedOut || failure.Code == event.CodeResultNotStored || errors.Is(failure, steps.ErrInterrupted) {
		return failure.Text
	}
	return event.ToolFailedText
}

// checkUserMessages: a branch has messages of the user once and in order, and all that its agents have received.
func checkUserMessages(c court, r *run) {
	if slices.Contains(c.passed, r.id) { // its branch is abandoned
		return
	}
	endedWithoutHost := func(label string) bool { // a retry that went first leaves such a run on another branch
		asked := c.run(event.RunID(label))
		return !asked.last.Skipped && asked.first(event.ChangeAcquired) == nil
	}
	got := texts(where(r.result.messages, func(m client.Message) bool { return m.Role == "user" && !endedWithoutHost(m.Text()) }))
	var want []string
	for _, a := range c.asks {
		asked := c.run(event.RunID(a.job.Label))
		receivedIn := asked
		if asked.last.Skipped {
			receivedIn = c.runs[asked.last.TakenBy]
		}
		if a.thread == r.thread && receivedIn != nil && !endedWithoutHost(a.job.Label) &&
			c.hadTurnBefore(receivedIn, r) && !slices.Contains(c.passed, receivedIn.id) {
			want = append(want, a.job.Label)
		}
	}
	if !slices.Equal(got, want) {
		c.objects(r.thread, "the branch of %s has the messages %v, and not %v", r.id, got, want)
	}
}

// hadTurnBefore reports whether a run is r, or has ended before it.
func (h *history) hadTurnBefore(earlier, r *run) bool {
	return earlier.end() != nil && earlier.end().Offset <= r.end().Offset
}

func texts(messages []client.Message) (all []string) {
	for _, m := range messages {
		all = append(all, m.Text())
	}
	return all
}
