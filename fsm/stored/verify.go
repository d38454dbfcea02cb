package stored

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/dgraph-io/badger/v4"
)

// Report is the result of a successful check of a whole state: which state it is, and how much it contains.
type Report struct {
	ClusterID   string
	Index, Term uint64 // of the last log entry that the state includes
	StateHash   string
	Names       uint64 // run ids in use, also by deleted runs
	Runs        uint64
	Records     uint64
}

// VerifyState reads the whole state of a stopped node. It checks all checksums, that the hash chain over each run's records
// ends with the value in its head, and that no record and no run is missing. If something is wrong, the error wraps
// [ErrDamaged]. It changes nothing, unless the node was killed: then Badger first finishes its last write.
func VerifyState(ctx context.Context, dir string) (Report, error) {
	name, err := currentName(dir)
	if err != nil {
		return Report{}, fmt.Errorf("fsm: no state in %s: %w", dir, err)
	}
	path := filepath.Join(dir, name)
	quiet := slog.New(slog.DiscardHandler)
	st, err := newStore(path, true, quiet)
	// The text is compared too, for an error that mentions ErrTruncateNeeded without wrapping it.
	if errors.Is(err, badger.ErrTruncateNeeded) || errors.Is(err, badger.ErrReadOnlyTxn) || err != nil && strings.Contains(err.Error(), badger.ErrTruncateNeeded.Error()) {
		// The node was killed. Badger must finish its last write as at a normal start, which needs write access.
		st, err = newStore(path, false, quiet)
	}
	if err != nil {
		return Report{}, err
	}
	r, err := st.verify(ctx)
	return r, errors.Join(err, st.Close())
}

func (st *Store) verify(ctx context.Context) (Report, error) {
	// Load the state as a start would, which checks it. The index of names is left out, because Prove counts the names itself.
	if _, err := st.loadWithoutNames(); err != nil {
		return Report{}, err
	}
	// Prove is the integrity check itself. It calls the function as it reads, and stops at its error.
	return st.Prove(func(int) error { return ctx.Err() })
}
