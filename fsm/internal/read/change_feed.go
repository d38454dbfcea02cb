package read

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// ChangeReader reads the stream of changes on this node. It can be called from any goroutine.
type ChangeReader struct {
	state   *state.State
	watches *state.Watches
}

// NewChangeReader returns a reader of the stream of changes in s.
func NewChangeReader(s *state.State, w *state.Watches) ChangeReader { return ChangeReader{s, w} }

// WatchChanges returns a watch that wakes when the stream of changes has new messages.
func (rd *ChangeReader) WatchChanges() *state.Watch { return rd.watches.Watch(state.WatchedChanges) }

// Changes reads up to most messages of the stream of changes, beginning at offset from. If from is before the oldest
// kept message, or at or after the tail, the page is empty. It always contains the first offset and the tail of the
// stream.
func (rd *ChangeReader) Changes(ctx context.Context, from event.Offset, most int) (reads.ChangePage, error) {
	var c stored.ChangeLog
	var s state.LogRead
	err := rd.state.Lookup(func() error {
		c = rd.state.Active.Meta.Changes
		s = rd.state.OpenLog(&stored.LogHead{SID: stored.ChangesID, Tail: c.Tail}, rd.state.View())
		return nil
	})
	if err != nil {
		return reads.ChangePage{}, err
	}
	defer s.Close()
	page := reads.ChangePage{First: c.First, Tail: c.Tail}
	if from < c.First || from >= c.Tail || most <= 0 {
		return page, nil
	}
	var damage error
	err = s.Each(ctx, from, func(r event.Record) bool {
		var change event.Change
		if err := json.Unmarshal(r.Raw, &change); err != nil {
			damage = fmt.Errorf("%w: change %d: %v", stored.ErrDamaged, r.Offset, err)
			return false
		}
		page.Changes = append(page.Changes, change)
		return len(page.Changes) < most
	})
	if damage != nil {
		err = damage
	}
	return page, rd.state.StopIfDamaged(err)
}
