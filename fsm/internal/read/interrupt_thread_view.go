package read

import (
	"cmp"
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/stored"
)

// The interrupts in the view of one thread. Of a stored interrupt, RaisingRun is the id of the run that has raised it, RaisedBy the stream
// id of that run, and ResumedBy the stream id of the run that has resumed it. Stream ids grow in order of creation.

// viewInterrupts adds interrupts to the view of a thread, in the order in which they were raised. chain has the stream ids of
// the runs whose interrupts are wanted. If it is nil, all are added.
// v.Resumed gets the indexes of the interrupts that an open run has resumed.
func (t *ThreadSnapshot) viewInterrupts(ctx context.Context, all map[stored.Fingerprint]*stored.Interrupt, chain map[stored.StreamID]bool, v *reads.ThreadView) error {
	list := make([]*stored.Interrupt, 0, len(all))
	for _, i := range all {
		if chain == nil || chain[i.RaisedBy] {
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b *stored.Interrupt) int {
		return cmp.Or(slices.Compare(a.RaisedBy[:], b.RaisedBy[:]), cmp.Compare(a.Index, b.Index))
	})
	v.Interrupts, v.NamedAt = make([]event.Interrupt, len(list)), namedAt(list, t.open)
	for n, i := range list {
		if err := t.viewInterrupt(ctx, i, &v.Interrupts[n]); err != nil {
			return err
		}
		if isResumed(i, t.open) {
			v.Resumed = append(v.Resumed, n)
		}
	}
	return nil
}

// isResumed reports whether one of the open runs has resolved an interrupt.
//
// Normally, an interrupt opens again if the run with the decision fails. Apply sets i.Stays if it must remain resolved instead,
// because its tool may have run. A retry of the failed run can repeat the decision. So with i.Stays, any open retry counts, too.
func isResumed(i *stored.Interrupt, open []*stored.OpenRun) bool {
	return i.Status == event.InterruptResolved &&
		slices.ContainsFunc(open, func(o *stored.OpenRun) bool { return o.SID == i.ResumedBy || o.Retry && i.Stays })
}

// namedAt returns [reads.ThreadView.NamedAt]. A reader looks up the tool call of an interrupt in the thread's current transcript. But
// if runs have overlapped, the call may not be there. For such an interrupt, the result names a run up to which the transcript does
// have the call. list must be in the order of the interrupted runs.
func namedAt(list []*stored.Interrupt, open []*stored.OpenRun) map[string]event.RunID {
	at := make(map[string]event.RunID)
	for _, i := range list {
		switch {
		case isHiddenByNewerCall(i):
			at[i.ID] = i.RaisingRun
		case isBeyondTranscript(i, open):
			at[i.ID] = list[len(list)-1].RaisingRun
		}
	}
	return at
}

// isHiddenByNewerCall reports whether i is about a tool call, and a newer run (FormerlyRaisedBy) had raised an interrupt with the same id
// before. A transcript keeps only the last call for an id, which is that of the newer run.
func isHiddenByNewerCall(i *stored.Interrupt) bool {
	return i.Call != "" && slices.Compare(i.RaisedBy[:], i.FormerlyRaisedBy[:]) < 0
}

// isBeyondTranscript reports whether the interrupted run is newer than the first open run, in which the current transcript ends.
func isBeyondTranscript(i *stored.Interrupt, open []*stored.OpenRun) bool {
	return len(open) > 0 && slices.Compare(open[0].SID[:], i.RaisedBy[:]) < 0
}
