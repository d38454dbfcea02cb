//go:build e2e

package state_test

import (
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/internal/machinetest"
)

// TestReadersWaitForTheDiskAlone: if a reader waits for the disk, nobody else waits for the reader.
func TestReadersWaitForTheDiskAlone(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	m.Do(machinetest.Append(t, "r", machinetest.Started))
	waits, mend, found := make(chan struct{}), make(chan struct{}), false
	read := make(chan error)
	go func() {
		read <- m.State.Lookup(func() error {
			if found {
				return nil
			}
			return m.State.Fetch(func(*badger.Txn) error { close(waits); <-mend; return nil }, func() { found = true })
		})
	}()
	<-waits
	m.Do(machinetest.Append(t, "r", machinetest.Finished))
	close(mend)
	if err := <-read; err != nil || !found {
		t.Errorf("found %v, %v", found, err)
	}
}
