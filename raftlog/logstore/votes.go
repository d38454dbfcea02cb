package logstore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/raftlog/damage"
)

// Votes is Raft's StableStore. It keeps term and vote in two files with checksums ([durable.Twins]), so that one can repair the
// other. raft-boltdb would store them in bbolt, whose pages have no checksums. One changed bit there could make a node vote
// twice.
//
// The term never goes down, and a vote is one write.
type Votes struct {
	twins durable.Twins

	mu     sync.Mutex
	values map[string][]byte
	// known says that a term or a vote was ever stored: see [Votes.Known].
	known bool
	// voteTerm is the term of a vote for which Raft has not set the candidate yet; see [Votes.Set]. nil: there is none.
	voteTerm []byte
	term     atomic.Uint64 // the term in values
}

// The keys of Raft's current term, and of the term and the candidate of its last vote.
const (
	termKey      = "CurrentTerm"
	voteTermKey  = "LastVoteTerm"
	candidateKey = "LastVoteCand"
)

// OpenVotes reads term and vote in dir. If both files are missing, the node has no history: see [Votes.Known].
func OpenVotes(dir string) (*Votes, error) {
	v := &Votes{twins: voteTwins(dir), values: map[string][]byte{}}
	b, err := v.twins.Read()
	switch {
	case err == nil:
		if err := json.Unmarshal(b, &v.values); err != nil {
			return nil, fmt.Errorf("%w: %w", damage.ErrVote, err)
		}
		v.known = len(v.values) > 0
		v.term.Store(termIn(v.values))
		return v, nil
	case errors.Is(err, durable.ErrDamaged):
		return nil, fmt.Errorf("%w: %w", damage.ErrVote, err)
	case !errors.Is(err, durable.ErrMissing):
		return nil, err
	}
	return v, nil
}

func voteTwins(dir string) durable.Twins { return durable.Twins{Path: filepath.Join(dir, "vote")} }

// RemoveVotes removes term and vote in dir. That is safe only for a node that leaves its cluster for ever.
func RemoveVotes(dir string) error {
	for _, path := range voteTwins(dir).Files() {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// Known reports whether the node has a history of terms and votes. If it has a log, a snapshot or a state but no such
// history, the history was lost.
func (v *Votes) Known() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.known
}

// Term returns the current term, or 0 if there is none.
func (v *Votes) Term() (uint64, error) { return v.GetUint64([]byte(termKey)) }

// StoredTerm is like [Votes.Term], but takes no lock. So it does not wait while a write is being synced to disk.
func (v *Votes) StoredTerm() uint64 { return v.term.Load() }

// termIn returns the current term among stored values, or 0 if there is none.
func termIn(values map[string][]byte) uint64 {
	if b := values[termKey]; len(b) == 8 {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// SetTerm sets the current term, durably. It fails if the term is lower than the stored one.
func (v *Votes) SetTerm(term uint64) error { return v.SetUint64([]byte(termKey), term) }

// store makes values durable and then current. The caller has v.mu, or is the only user of v.
func (v *Votes) store(values map[string][]byte) error {
	b, err := json.Marshal(values)
	if err == nil {
		err = v.twins.Write(b)
	}
	if err != nil {
		return fmt.Errorf("store term and vote: %w", err)
	}
	v.values, v.known = values, len(values) > 0
	v.term.Store(termIn(values))
	return nil
}

// Heal writes a damaged copy again from memory, before the other one is damaged, too.
func (v *Votes) Heal() (damaged bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	b, err := json.Marshal(v.values)
	if err != nil || !v.known {
		return false, err
	}
	return v.twins.Heal(b)
}

// Set implements raft.StableStore.
//
// Raft stores a vote with two calls: first its term, then its candidate. After a crash between them, the node would
// believe that it has voted for the previous candidate in the new term. It would grant that vote again without looking at
// the candidate's log (hashicorp/raft#661). So the first call writes nothing, and the second one writes both.
func (v *Votes) Set(key, value []byte) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if string(key) == voteTermKey {
		v.voteTerm = bytes.Clone(value)
		return nil
	}
	next := map[string][]byte{}
	maps.Copy(next, v.values)
	next[string(key)] = bytes.Clone(value)
	if string(key) == candidateKey && v.voteTerm != nil {
		next[voteTermKey], v.voteTerm = v.voteTerm, nil
	}
	if from, to := v.term.Load(), termIn(next); to < from {
		return fmt.Errorf("the term must not go down from %d to %d", from, to)
	}
	return v.store(next)
}

// Get implements raft.StableStore. It returns an empty value if the key does not exist.
func (v *Votes) Get(key []byte) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.values[string(key)], nil
}

// SetUint64 implements raft.StableStore.
func (v *Votes) SetUint64(key []byte, value uint64) error {
	return v.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore. It returns 0 if the key does not exist.
func (v *Votes) GetUint64(key []byte) (uint64, error) {
	value, err := v.Get(key)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%w: %s has %d bytes", damage.ErrVote, key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
