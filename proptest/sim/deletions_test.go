//go:build e2e

package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// TestSimulationOfDeletions lets a user delete a chat while its hosts work. The other chats must keep all laws.
func TestSimulationOfDeletions(t *testing.T) {
	playAll(t, seeds(5, 1000), newSettingOfDeletions, situationsOfDeletions())
}

const (
	deletedChat   = "chat1"
	lawOfDeletion = "a deleted chat is gone"
)

func newSettingOfDeletions(seed uint64) setting {
	s := newSetting(seed)
	s.deletes = true
	return s
}

func situationsOfDeletions() []situation {
	meets := func(what string, is func(event.Run) bool) situation {
		return situation{"a deletion meets " + what, func(h *history) bool { return slices.ContainsFunc(h.deleted, is) }}
	}
	return []situation{
		meets("a child with a host", func(r event.Run) bool { return r.CallerRunID != "" && !r.Ended && r.Wait == nil }),
		meets("a deferred child", func(r event.Run) bool { return r.Wait != nil && r.Wait.For == event.WaitCaller }),
		meets("a queued run", func(r event.Run) bool { return r.Wait != nil && r.Wait.For == event.WaitThread }),
	}
}

// deleteChat comes after the last message of the chat's user.
func (s *simulation) deleteChat() {
	d := roll(s.seed, "deletion")
	if !s.rest(d.upTo(pick(d, 100*time.Millisecond, 2*time.Second))) {
		return
	}
	runs := s.runsOfDeletedChat()
	s.note(deletedChat, "the user deletes the chat", func(moment) { s.deleted = runs })
	s.expect("", s.client.DeleteThreadWith(s.ctx, deletedChat, client.DeleteThreadOptions{Cancel: true, Children: true}))
	s.checkDeletion()
}

// checkDeletion accepts only the new runs that other users still create: inquiries in the threads of children, and webhooks.
func (s *simulation) checkDeletion() {
	for _, r := range s.runsOfDeletedChat() {
		isFromUser := r.CallerRunID == "" && (isInquiry(r.RunID) || isWebhook(r.RunID))
		isSame := func(deleted event.Run) bool { return deleted.RunID == r.RunID && deleted.StartedAt == r.StartedAt }
		s.locked(func() {
			if !isFromUser || slices.ContainsFunc(s.deleted, isSame) {
				s.breaks(lawOfDeletion, r.ThreadID, "%s exists", r.RunID)
			}
		})
	}
}

func (s *simulation) runsOfDeletedChat() (runs []event.Run) {
	for t, err := range s.client.ListThreads(s.ctx, client.ThreadListQuery{Prefix: deletedChat, Read: latest.Read}) {
		if s.expect("", err); err == nil {
			thread, err := s.client.Thread(s.ctx, t.ThreadID, client.ThreadQuery{Messages: new(0), Read: latest.Read})
			s.expect("", err)
			runs = append(runs, thread.Runs...)
		}
	}
	return runs
}

// excuses reports whether a violation is about the deleted chat. The other laws cannot check it, because they read its runs.
func (s setting) excuses(v violation) bool {
	return s.deletes && v.law != lawOfDeletion && strings.HasPrefix(string(v.thread), deletedChat)
}
