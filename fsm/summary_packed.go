package fsm

import "context"

// packedSummary returns the summary that a run's pointer keeps.
func packedSummary(context.Context, *runRead) ([]byte, error) { return nil, nil }
