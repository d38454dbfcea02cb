//go:build e2e

package sim

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// TestSimulationOfOverlaps lets users write while earlier runs of their chat still work. All hosts write summaries. Hosts and
// nodes have their usual faults.
//
// A summary may never cover an open run.
func TestSimulationOfOverlaps(t *testing.T) {
	playAll(t, seeds(3, 1000), newSettingOfOverlaps, []situation{{"a summary covers a payment", func(h *history) bool {
		return slices.ContainsFunc(h.lines, func(l line) bool {
			return strings.HasPrefix(l.text, "a summary covers") && strings.Contains(l.text, "paid:")
		})
	}}})
}

const lawOfOverlaps = "a summary never covers an open run"

func newSettingOfOverlaps(seed uint64) setting {
	s := newSetting(seed)
	s.overlaps, s.retention = true, false
	return s
}

// fact matches what a run adds to its chat. It ends with the id of the run.
var fact = regexp.MustCompile(`(wish|paid):[\w-]+`)

func factsIn(messages []client.Message) []string {
	return fact.FindAllString(strings.Join(texts(messages), " "), -1)
}

func (s *simulation) runOverlaps() {
	s.startHosts("host")
	for n := range 2 {
		s.act(func() { s.writeWithoutWaiting(event.ThreadID(fmt.Sprint("chat", n+1))) })
	}
	s.disturbUntilUsersAreDone()
}

// writeWithoutWaiting plays one chat. In the end, its short conversation must have all facts that readers have.
func (s *simulation) writeWithoutWaiting(thread event.ThreadID) {
	d := roll(s.seed, "user", thread)
	var runs []event.RunID
	for n := 0; n < 8 && s.rest(d.upTo(2*time.Second)); n++ {
		id := event.RunID(fmt.Sprint(thread, "-", n))
		input := json.RawMessage(fmt.Sprintf(`{"messages":[{"id":%q,"role":"user","content":"wish:%[1]s"}]}`, id))
		_, err := s.client.CreateRun(s.ctx, client.NewRun{RunID: id, ThreadID: thread, OnBusy: pick(d, "enqueue", "", ""), KeepWaiting: true, Input: input})
		if s.expect(thread, err); err == nil {
			runs = append(runs, id)
		}
	}
	for _, id := range runs {
		s.requireEnd(thread, id)
	}
	for _, id := range runs {
		whole, err := s.client.Branch(s.ctx, id, latest)
		short, shortErr := s.client.SummarizedBranch(s.ctx, id, client.SummaryQuery{View: latest})
		err = cmp.Or(err, shortErr)
		s.expect(thread, err)
		if got, want := factsIn(short.Messages), factsIn(whole.Messages); err == nil && !slices.Equal(got, want) {
			s.locked(func() {
				s.breaks(lawOfOverlaps, thread, "after %s, a model gets %v, but readers get %v", id, got, want)
			})
		}
	}
}

// summarizeFacts is the function that writes the summaries of this simulation.
func (s *simulation) summarizeFacts(ctx context.Context, messages []client.Message, _ *steps.Step) (string, error) {
	facts := factsIn(messages)
	s.note("", fmt.Sprint("a summary covers ", facts), nil)
	for _, one := range facts {
		_, id, _ := strings.Cut(one, ":")
		if r, err := s.client.Run(ctx, event.RunID(id), latest); err == nil && !r.Ended {
			s.locked(func() { s.breaks(lawOfOverlaps, r.ThreadID, "a summary covers %s", one) })
		}
	}
	return fmt.Sprint(rand.Text(), facts), nil
}

// slowAgent is the agent of all hosts in this simulation.
func (s *simulation) slowAgent(ctx context.Context, r event.Run) error {
	_, err := steps.Do(ctx, "model", func(ctx context.Context, step *steps.Step) (bool, error) {
		if err := sleep.For(ctx, roll(s.seed, "model", r.RunID).upTo(3*time.Second)); err != nil {
			return false, err
		}
		step.Text(fmt.Sprint("paid:", r.RunID))
		return true, nil
	})
	return err
}
