package privatelist

import (
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
)

// MaxBytes limits the items that [Find] returns.
const MaxBytes = 256 << 20

// Branch is the runs that lead up to one run. Their indexes go back in time: 0 is that run.
type Branch interface {
	// Runs returns the ids of the runs, the newest first. The first own of them are the run and the failed runs whose work it repeats.
	Runs() (ids []event.RunID, own int)
	// Records returns the records of the list in one run, the oldest first.
	Records(index int) ([]*Record, error)
	// IsIntactSince reports whether it is certain that neither a run nor a later one is gone.
	IsIntactSince(id event.RunID) bool
	// FollowsDeletedRun reports whether a request has deleted the run before the oldest one.
	FollowsDeletedRun() bool
}

// List is the list with which a run begins.
type List struct {
	// ID names the save that has this list. It is empty if the branch has none.
	ID    string `json:"id,omitempty"`
	Parts []Part `json:"parts"`
	// Partial says that items are missing, because their runs are gone.
	Partial bool `json:"partial,omitempty"`
	// Begun says that the save is the run's own first one.
	Begun bool `json:"begun,omitempty"`
	// Saves is how often the run has saved outside steps.
	Saves int `json:"saves,omitempty"`
	// NeedsRun is the oldest run that a save on top of this list needs.
	NeedsRun event.RunID `json:"needsRun,omitempty"`
	// Overdue says that retention keeps that run only for the list. [Find] leaves this to its caller.
	Overdue bool `json:"overdue,omitempty"`

	// Sources are the runs from whose records the list comes.
	Sources []event.RunID `json:"-"`
	// Bytes is the size of the items in Parts.
	Bytes int `json:"-"`
}

// Part is a piece of a list: either items, or a range of the list that the host knows already.
type Part struct {
	Items []json.RawMessage `json:"items,omitempty"`
	Known *Range            `json:"known,omitempty"`
}

// Find returns the list with which the newest run of a branch begins. known names a save whose items the host has, or is empty.
func Find(branch Branch, known string) (List, error) {
	s := search{branch: branch, known: known}
	s.runs, s.own = branch.Runs()
	save, err := s.firstOwnSave()
	if err == nil && save == nil {
		save, err = s.newestEarlierSave()
	}
	switch {
	case err != nil:
		return List{}, err
	case save == nil:
		return List{Parts: []Part{}, Partial: branch.FollowsDeletedRun()}, nil
	case save.length() > MaxItems:
		return List{}, &event.TooLarge{What: "items in a private list", Limit: MaxItems}
	}
	return s.assemble(save)
}

// search goes back through the records of a branch.
type search struct {
	branch Branch
	known  string
	runs   []event.RunID
	own    int

	run    int       // the index of the run in which it is
	unread []*Record // the records of that run before its position
	list   List
}

// firstOwnSave moves to the first save of the run or of the runs that it retries, if there is one.
func (s *search) firstOwnSave() (first *Record, err error) {
	for run := range s.own {
		records, err := s.branch.Records(run)
		if err != nil {
			return nil, err
		}
		for _, r := range records {
			s.list.Saves = max(s.list.Saves, r.Saves)
		}
		if i := slices.IndexFunc(records, (*Record).isSave); i >= 0 {
			first, s.run, s.unread = records[i], run, records[:i]
			s.list.Begun, s.list.Partial = true, first.Partial
		}
	}
	return first, nil
}

func (s *search) newestEarlierSave() (*Record, error) {
	s.run = s.own - 1
	return s.previous((*Record).isSave)
}

// previous moves back to the next record that matches. It returns nil at the beginning of the branch.
func (s *search) previous(matches func(*Record) bool) (_ *Record, err error) {
	for {
		for i, r := range slices.Backward(s.unread) {
			if matches(r) {
				s.unread = s.unread[:i]
				return r, nil
			}
		}
		if s.run++; s.run >= len(s.runs) {
			return nil, nil
		}
		if s.unread, err = s.branch.Records(s.run); err != nil {
			return nil, err
		}
	}
}

// assemble collects the items of the save at which the search stands.
func (s *search) assemble(save *Record) (_ List, err error) {
	a, isBaseKnown := newAssembly(save), false
	for r := save; r != nil; {
		s.use(s.runs[s.run])
		// A host's copy must not bring back the items of a deleted run.
		if isBaseKnown = r.ID == s.known && s.branch.IsIntactSince(r.NeedsRun); isBaseKnown {
			s.list.NeedsRun = r.NeedsRun
			break
		}
		if !a.take(r) || a.isComplete() || a.base == "" {
			break
		}
		if r, err = s.previous(func(earlier *Record) bool { return earlier.ID == a.base }); err != nil {
			return List{}, err
		}
	}
	if s.list.Bytes = a.size(); s.list.Bytes > MaxBytes {
		return List{}, &event.TooLarge{What: "bytes in a private list", Limit: MaxBytes}
	}
	s.list.ID, s.list.Parts = save.ID, a.parts(isBaseKnown)
	s.list.Partial = s.list.Partial || !a.isComplete() && !isBaseKnown
	return s.list, nil
}

// use notes that the list comes from a run, which is the oldest so far.
func (s *search) use(run event.RunID) {
	if s.list.NeedsRun != run {
		s.list.NeedsRun, s.list.Sources = run, append(s.list.Sources, run)
	}
}
