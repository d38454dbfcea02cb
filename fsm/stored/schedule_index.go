package stored

import (
	"cmp"
	"container/heap"
	"iter"
	"math"
	"slices"

	"github.com/runlog/runlog/event"
)

// Schedules has all schedules in memory, by id and by their next time. The zero value has none. schedule_codec.go has the stored form.
type Schedules struct {
	byID   []*listedSchedule // sorted
	byTime scheduleHeap
	sizes  map[string]int // by tenant

	unchecked map[event.ScheduleID]*Schedule // see TakeUnchecked
	skipping  int                            // see Skipping
}

type listedSchedule struct {
	*Schedule
	due   event.Time // when the leader must check it
	index int        // in the heap
}

func (all *Schedules) search(id event.ScheduleID) (int, bool) {
	return slices.BinarySearchFunc(all.byID, id, func(l *listedSchedule, id event.ScheduleID) int { return cmp.Compare(l.ID, id) })
}

// Find returns a schedule, or nil.
func (all *Schedules) Find(id event.ScheduleID) *Schedule {
	if i, found := all.search(id); found {
		return all.byID[i].Schedule
	}
	return nil
}

// From returns the schedules in order of their ids, from an id on. The loop can replace schedules, but not add or remove any.
func (all *Schedules) From(id event.ScheduleID) iter.Seq[*Schedule] {
	return func(yield func(*Schedule) bool) {
		first, _ := all.search(id)
		for _, l := range all.byID[first:] {
			if !yield(l.Schedule) {
				return
			}
		}
	}
}

// Size returns the sum of [event.SchedulePlan.Size] in a tenant.
func (all *Schedules) Size(tenant string) int { return all.sizes[tenant] }

// Skipping returns how many schedules have created no run at their last three due times. Paused ones do not count.
func (all *Schedules) Skipping() int { return all.skipping }

// count adds a schedule to skipping and sizes (sign +1), or subtracts it (sign -1).
func (all *Schedules) count(s *Schedule, sign int) {
	if s.Skipped >= 3 && !s.Paused {
		all.skipping += sign
	}
	if all.sizes == nil {
		all.sizes = make(map[string]int)
	}
	tenant := event.Tenant(s.ID)
	if all.sizes[tenant] += sign * s.Size(); all.sizes[tenant] == 0 {
		delete(all.sizes, tenant)
	}
}

// Set adds or replaces a schedule.
func (all *Schedules) Set(s *Schedule) {
	// Next is 0 until a leader has computed the first time. Such a schedule is due at once, so that the leader does so.
	due := s.Next
	if s.Paused {
		due = math.MaxInt64
	}
	if all.unchecked == nil {
		all.unchecked = make(map[event.ScheduleID]*Schedule)
	}
	all.unchecked[s.ID] = s
	all.count(s, +1)
	i, found := all.search(s.ID)
	if !found {
		l := &listedSchedule{Schedule: s, due: due}
		all.byID = slices.Insert(all.byID, i, l)
		heap.Push(&all.byTime, l)
		return
	}
	l := all.byID[i]
	all.count(l.Schedule, -1)
	l.Schedule, l.due = s, due
	heap.Fix(&all.byTime, l.index)
}

// Remove takes out a schedule, if it exists.
func (all *Schedules) Remove(id event.ScheduleID) {
	if i, found := all.search(id); found {
		all.count(all.byID[i].Schedule, -1)
		delete(all.unchecked, id)
		heap.Remove(&all.byTime, all.byID[i].index)
		all.byID = slices.Delete(all.byID, i, i+1)
	}
}

// Due returns the schedules whose next time has come or is not known, without the paused ones. The earliest is first, and the
// others are in no exact order. Its cost does not depend on the number of the other schedules.
func (all *Schedules) Due(now event.Time) iter.Seq[*Schedule] {
	return func(yield func(*Schedule) bool) {
		// Walk the heap from its root, breadth first. The children of i are 2i+1 and 2i+2, and are never due before i.
		for next := []int{0}; len(next) > 0; next = next[1:] {
			if i := next[0]; i < len(all.byTime) && all.byTime[i].due <= now {
				if !yield(all.byTime[i].Schedule) {
					return
				}
				next = append(next, 2*i+1, 2*i+2)
			}
		}
	}
}

// TakeUnchecked returns at most limit schedules that were set, and that it has not returned since. The leader computes their next
// times again, because a node with other time zone data can have stored them. This list is local to the node, and is not part of the
// replicated state.
func (all *Schedules) TakeUnchecked(limit int) (taken []*Schedule) {
	for id, s := range all.unchecked {
		if len(taken) == limit {
			break
		}
		taken = append(taken, s)
		delete(all.unchecked, id)
	}
	return taken
}

// SetDue overrides from when on [Schedules.Due] returns a schedule, until the schedule is replaced. The leader does this if it computes
// another next time, or cannot compute one. This time is local to the node, and is not part of the replicated state.
func (all *Schedules) SetDue(s *Schedule, due event.Time) {
	if i, found := all.search(s.ID); found && all.byID[i].Schedule == s {
		all.byID[i].due = due
		heap.Fix(&all.byTime, all.byID[i].index)
	}
}

// scheduleHeap implements heap.Interface. The earliest time comes first.
type scheduleHeap []*listedSchedule

func (h scheduleHeap) Len() int           { return len(h) }
func (h scheduleHeap) Less(i, j int) bool { return h[i].due < h[j].due }

func (h scheduleHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

// Push implements heap.Interface.
func (h *scheduleHeap) Push(x any) {
	l := x.(*listedSchedule)
	l.index, *h = len(*h), append(*h, l)
}

// Pop implements heap.Interface.
func (h *scheduleHeap) Pop() any {
	last := len(*h) - 1
	l := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return l
}
