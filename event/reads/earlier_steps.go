package reads

import "github.com/runlog/runlog/event"

// EarlierSteps is what a run continues from earlier runs.
type EarlierSteps struct {
	Steps []event.EarlierStep
	Runs  []event.RunID // the runs whose records Steps contains
	// Replayed are the failed runs whose work the present run does again from its beginning, as a retry would.
	Replayed []event.RunID
	// UndoneIn is the run that may have undone the kept steps after its failure. The present run must then begin no step.
	UndoneIn event.RunID
}
