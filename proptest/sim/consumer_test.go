//go:build e2e

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// A consumer keeps its own copy of the runs, and dies now and then. An editor patches and deletes. A drill continues with the
// copy of its original.

// database is what survives the consumer's death. The history's lock makes its transactions.
type database struct {
	threadPrefix string
	rows         map[event.RunID]row
	titles       map[event.ThreadID]string // the metadata of threads
	next         *event.Offset
	got          map[event.ChangeKind]int
}

type row struct {
	thread  event.ThreadID
	content string
	marked  bool
}

func newDatabase(seed uint64) *database {
	return &database{
		threadPrefix: pick(roll(seed, "database"), "", "", "chat1"),
		rows:         map[event.RunID]row{}, titles: map[event.ThreadID]string{}, got: map[event.ChangeKind]int{},
	}
}

func (s *simulation) consume() {
	d := roll(s.seed, "consumer")
	for s.rest(d.upTo(stormTime / 2)) {
		life, die := context.WithTimeout(s.ctx, d.upTo(2*stormTime))
		for item, err := range s.client.Sync(life, client.SyncQuery{From: s.database.next, ThreadPrefix: s.database.threadPrefix}) {
			if err == nil && time.Since(s.began) < stormTime && d.chance(0.03) {
				break
			}
			if err == nil {
				err = s.store(life, item)
			}
			if err != nil {
				if deadline, _ := life.Deadline(); time.Now().Before(deadline) {
					s.expect("", err)
				}
				break
			}
		}
		die()
	}
}

// store reads only what the item says has changed. So a change that is missing leaves a wrong row.
func (s *simulation) store(ctx context.Context, item client.SyncItem) (err error) {
	var r row
	var title string
	is := func(kinds ...event.ChangeKind) bool { return slices.Contains(kinds, item.Change) }
	ofRun := is(client.SyncListed, event.ChangeCreated, event.ChangeEnded, event.ChangeWaiting, event.ChangeUpdated)
	ofThread := is(client.SyncListed, event.ChangeCreated, event.ChangeThreadUpdated)
	if ofRun {
		r, err = s.readRow(ctx, item.RunID)
	}
	if ofThread && err == nil {
		title, err = s.readTitle(ctx, item.ThreadID)
	}
	if err != nil {
		return err
	}
	s.locked(func() {
		db := s.database
		switch {
		case is(client.SyncReset):
			for id, r := range db.rows {
				db.rows[id] = row{r.thread, r.content, true}
			}
		case is(client.SyncSynced):
			maps.DeleteFunc(db.rows, func(_ event.RunID, r row) bool { return r.marked })
		case r != row{}:
			db.rows[item.RunID] = r
		case ofRun, is(event.ChangeDeleted, event.ChangePurged):
			delete(db.rows, item.RunID)
		}
		if ofThread {
			db.titles[item.ThreadID] = title
		}
		db.next = item.Next
		db.got[item.Change]++
	})
	return nil
}

// readRow returns the zero row for a run that is gone.
func (s *simulation) readRow(ctx context.Context, id event.RunID) (row, error) {
	var transcript client.Transcript
	r, err := s.client.Run(ctx, id, latest)
	if r.Ended {
		transcript, err = s.client.Transcript(ctx, id, latest)
	}
	if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
		return row{}, nil
	}
	content, _ := json.Marshal([]any{r.Status, r.Metadata, r.RetainMs, transcript.Messages}) // it is plain data
	return row{thread: r.ThreadID, content: string(content)}, err
}

func (s *simulation) readTitle(ctx context.Context, id event.ThreadID) (string, error) {
	thread, err := s.client.Thread(ctx, id, client.ThreadQuery{Limit: 1, Messages: new(0), Read: latest.Read})
	return string(thread.Metadata), err
}

// edit patches a run or its thread. It deletes only when the other laws have read their results.
func (s *simulation) edit(d dice, deletes bool) {
	var r *run
	s.locked(func() {
		if len(s.created) > 0 {
			r = pick(d, s.created...)
		}
	})
	var err error
	switch patch := fmt.Appendf(nil, `{"score":%d}`, d.IntN(3)); {
	case r == nil:
		return
	case deletes && d.chance(0.2):
		err = s.client.DeleteThreadWith(s.ctx, r.thread, client.DeleteThreadOptions{KeepChildren: true})
	case deletes && d.chance(0.3):
		err = s.client.DeleteRun(s.ctx, r.id)
	case d.chance(0.5):
		_, err = s.client.PatchThread(s.ctx, r.thread, patch)
	default:
		_, err = s.client.PatchRun(s.ctx, r.id, patch)
	}
	s.expect(r.thread, err, event.ErrRunDeleted, event.ErrRunNotFound, event.ErrThreadNotFound, event.ErrRunActive, client.ErrOutcomeUnknown)
}

func (s *simulation) editDuringStorm() {
	for d := roll(s.seed, "editor"); s.rest(d.upTo(stormTime/3)) && time.Since(s.began) < stormTime; {
		s.edit(d, false)
	}
}

// checkCopy compares the copy with the cluster. Its last edits come when the consumer has read all runs.
func (s *simulation) checkCopy() {
	s.awaitConsumer()
	for d, n := roll(s.seed, "last edits"), 0; n < 4; n++ {
		s.edit(d, true)
	}
	for tail, ok := s.awaitConsumer(); ok; tail, ok = s.awaitConsumer() {
		want, got := s.readCluster(), map[event.RunID]string{}
		s.locked(func() {
			for id, r := range s.database.rows {
				got[id] = r.content + s.database.titles[r.thread]
			}
		})
		if now, err := s.client.ChangesTail(s.ctx); err != nil || now != tail { // retention is still at work
			continue
		}
		for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(got)) {
			if got[id] != want[id] {
				s.locked(func() {
					s.breaks("a consumer's copy is exact", "", "it has %q for %s, and the cluster has %q", got[id], id, want[id])
				})
			}
		}
		return
	}
	s.locked(func() { s.breaks("a consumer's copy is exact", "", "the consumer does not reach the tail") })
}

// awaitConsumer waits until the consumer has saved the tail of the changes.
func (s *simulation) awaitConsumer() (tail event.Offset, reached bool) {
	for !reached && time.Since(s.began) < stormTime+2*patience && s.rest(500*time.Millisecond) {
		var err error
		tail, err = s.client.ChangesTail(s.ctx)
		s.locked(func() { reached = err == nil && s.database.next != nil && *s.database.next == tail })
	}
	return tail, reached
}

func (s *simulation) readCluster() map[event.RunID]string {
	all := map[event.RunID]string{}
	for listed, err := range s.client.Runs(s.ctx, event.RunQuery{}) {
		if s.expect("", err); err == nil && strings.HasPrefix(string(listed.ThreadID), s.database.threadPrefix) {
			r, err1 := s.readRow(s.ctx, listed.RunID)
			title, err2 := s.readTitle(s.ctx, listed.ThreadID)
			s.expect(listed.ThreadID, errors.Join(err1, err2))
			all[listed.RunID] = r.content + title
		}
	}
	return all
}

func consumed(kind event.ChangeKind) situation {
	return situation{"a consumer gets " + string(kind), func(h *history) bool { return h.database.got[kind] > 0 }}
}
