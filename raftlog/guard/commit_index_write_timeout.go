package guard

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/watchdog"
)

// Committed guards the write of the commit index. It returns a function that calls record, and stops the node if that fails or
// hangs. A leader that hangs there begins no further write of its log, so [Log] would not notice it. Only one goroutine at a
// time may call the function.
func Committed(record func(*raft.Log) error, fail func(error)) func(*raft.Log) {
	deadline := watchdog.New(timeout, func() { fail(fmt.Errorf("a write of the log takes longer than %s", timeout)) })
	return func(l *raft.Log) {
		deadline.Start()
		defer deadline.Stop()
		if err := record(l); err != nil {
			fail(fmt.Errorf("write the log: %w", err))
		}
	}
}
