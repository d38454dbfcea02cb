package history

import (
	"fmt"

	"github.com/runlog/runlog/event"
)

// Name identifies a broken guarantee.
type Name string

// The anomalies.
const (
	Lost           Name = "lost"            // acknowledged or seen by a reader, but not in the log
	Duplicated     Name = "duplicated"      // written once, but in the log twice
	Reordered      Name = "reordered"       // at another offset than acknowledged, or before an event that was acknowledged earlier
	Torn           Name = "torn"            // only a part of an append is in the log
	RefusedWrite   Name = "refused write"   // refused, but in the log
	FencedWrite    Name = "fenced write"    // an older epoch wrote after a newer one was granted
	SharedEpoch    Name = "shared epoch"    // one epoch granted twice
	Invented       Name = "invented"        // in the log, but not written by anybody
	SecondTerminal Name = "second terminal" // the run ended twice
	AfterEnd       Name = "after the end"   // an event follows the terminal event
	EarlyExpiry    Name = "early expiry"    // the cluster ended a run before its lease expired
	TimeWentBack   Name = "time went back"  // an event is older than the one before it
	Diverged       Name = "diverged"        // two nodes, or a node and a reader, disagree about an offset
	Skipped        Name = "skipped"         // a reader did not get an offset
	NonMonotonic   Name = "non-monotonic"   // a reader got an offset again
	Unseen         Name = "unseen"          // the stream ended before the reader had all events
	Nonlinear      Name = "nonlinear"       // no order of the operations explains the responses
	Undecided      Name = "undecided"       // the search for an order took too long
)

// Anomaly is one broken guarantee.
type Anomaly struct {
	Name   Name
	Run    event.RunID
	Offset event.Offset // where it was found; 0 if it belongs to no offset
	Detail string
}

// String returns the anomaly in one line.
func (a Anomaly) String() string {
	return fmt.Sprintf("%s: run %s at %d: %s", a.Name, a.Run, a.Offset, a.Detail)
}
