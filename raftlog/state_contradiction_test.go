package raftlog

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
)

// logOfTerms returns a log whose entries have these terms, from index 1 on.
func logOfTerms(t *testing.T, terms ...uint64) raft.LogStore {
	log := raft.NewInmemStore()
	for i, term := range terms {
		if err := log.StoreLog(&raft.Log{Index: uint64(i + 1), Term: term}); err != nil {
			t.Fatal(err)
		}
	}
	return log
}

// The node is in term 3. Its entries have the terms 1, 3, 3, and the first two are committed.
func TestOnlyCommittedEntriesCanBeContradicted(t *testing.T) {
	t.Parallel()
	entries := func(term, prevIndex, prevTerm uint64, terms ...uint64) any {
		m := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: prevIndex, PrevLogTerm: prevTerm}
		for i, term := range terms {
			m.Entries = append(m.Entries, &raft.Log{Index: prevIndex + uint64(i) + 1, Term: term})
		}
		return m
	}
	snapshot := func(index, term uint64) any {
		return &raft.InstallSnapshotRequest{Term: 4, LastLogIndex: index, LastLogTerm: term}
	}
	for name, c := range map[string]struct {
		message      any
		contradicted bool
	}{
		"the same entries":              {entries(4, 0, 0, 1, 3, 3, 4), false},
		"another uncommitted entry":     {entries(4, 2, 3, 4), false},
		"another uncommitted previous":  {entries(4, 3, 4), false},
		"a deposed leader":              {entries(2, 1, 1, 2), false},
		"a snapshot of later entries":   {snapshot(9, 4), false},
		"a snapshot of earlier entries": {snapshot(1, 1), false},
		"another committed entry":       {entries(4, 1, 1, 4), true},
		"another committed previous":    {entries(4, 2, 2), true},
		"a later entry of an old term":  {entries(4, 9, 2), true},
		"a snapshot of an old term":     {snapshot(9, 2), true},
	} {
		var stopped error
		terms := termComparison{
			log:           logOfTerms(t, 1, 3, 3),
			lastCommitted: func() (uint64, error) { return 2, nil },
			currentTerm:   func() uint64 { return 3 },
			failStop:      func(err error) { stopped = err },
		}
		intercepted := terms.intercept(raft.RPC{Command: c.message, RespChan: make(chan raft.RPCResponse, 1)})
		if intercepted != c.contradicted || errors.Is(stopped, damage.ErrContradicted) != c.contradicted {
			t.Errorf("%s: intercepted: %v, stopped with %v", name, intercepted, stopped)
		}
	}
}

// The node has applied the commands a, b, c, and its state differs from the majority's.
func TestStateIsBlamedOnlyIfTheLogsAgree(t *testing.T) {
	t.Parallel()
	logOf := func(first uint64, commands string) raft.LogStore {
		log := raft.NewInmemStore()
		for i, command := range []byte(commands) {
			if err := log.StoreLog(&raft.Log{Index: first + uint64(i), Term: 1, Data: []byte{command}}); err != nil {
				t.Fatal(err)
			}
		}
		return log
	}
	for name, c := range map[string]struct {
		ours, theirs raft.LogStore
		mayDiffer    bool
	}{
		"the same entries":                {logOf(1, "abc"), logOf(1, "abcd"), false},
		"the same last entry":             {logOf(1, "abc"), logOf(3, "cd"), false},
		"this node has trimmed them, too": {logOf(4, "d"), logOf(5, "e"), false},
		"another entry":                   {logOf(1, "abc"), logOf(1, "abxd"), true},
		"the member has trimmed them":     {logOf(1, "abc"), logOf(4, "de"), true},
	} {
		asked, err := remaining(c.ours, LogRange{First: 1, Last: 3})
		if err != nil {
			t.Fatal(err)
		}
		reply, err := digestOfRemaining(t.Context(), c.theirs, asked)
		if err != nil {
			t.Fatal(err)
		}
		got, err := logComparison{log: c.ours, terms: &termMemory{}}.mayDifferFrom(t.Context(), asked, reply)
		if err != nil || got != c.mayDiffer {
			t.Errorf("%s: may differ: %v, %v", name, got, err)
		}
	}
}

// Both nodes have trimmed the entries in which they differ.
func TestStateIsNotBlamedIfATermHadTwoLeaders(t *testing.T) {
	t.Parallel()
	ours := logComparison{log: logOfTerms(t, 3, 3), terms: &termMemory{history: datadir.TermHistory{{Term: 2, Digest: 1}}}}
	asked := LogRange{First: 1, Last: 2}
	reply, err := digestOfRemaining(t.Context(), ours.log, asked)
	if err != nil {
		t.Fatal(err)
	}
	for digest, want := range map[uint64]bool{1: false, 2: true} {
		reply.Terms = datadir.TermHistory{{Term: 2, Digest: digest}}
		if got, err := ours.mayDifferFrom(t.Context(), asked, reply); err != nil || got != want {
			t.Errorf("with digest %d: may differ: %v, %v", digest, got, err)
		}
	}
}

// The node has had entry 3 of term 2.
func TestOldCopyLacksAnEntry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		terms    []uint64
		snapshot uint64
		isOld    bool
	}{
		"it has the entry":                  {terms: []uint64{1, 2, 2}},
		"a snapshot has the entry":          {snapshot: 3},
		"its log is shorter":                {terms: []uint64{1, 2}, snapshot: 2, isOld: true},
		"its log has uncommitted old terms": {terms: []uint64{1, 1, 1, 1}, isOld: true},
	} {
		guard := oldCopyGuard{log: logOfTerms(t, c.terms...), snapshot: func() uint64 { return c.snapshot }}
		guard.remind(datadir.Position{Index: 3, Term: 2})
		guard.remind(datadir.Position{Index: 1, Term: 1}) // of a peer that knows less
		if guard.abstains() != c.isOld {
			t.Errorf("%s: abstains: %v", name, !c.isOld)
		}
	}
}
