package transport

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

func TestPortion(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sizes []int // of the entries, in MiB
		want  int   // how many of them are sent
	}{
		{nil, 0}, {[]int{1, 1, 1}, 3}, {[]int{8, 8, 1}, 2}, {[]int{17, 1}, 1}, {[]int{1, 17, 1}, 1}, {[]int{15, 1, 0, 1}, 3},
	} {
		args := &raft.AppendEntriesRequest{}
		for _, mib := range c.sizes {
			args.Entries = append(args.Entries, &raft.Log{Data: make([]byte, mib<<20)})
		}
		if truncate(args); len(args.Entries) != c.want {
			t.Errorf("%v MiB: %d entries, want %d", c.sizes, len(args.Entries), c.want)
		}
	}
}

// Entries of any size arrive unchanged, and no part of a message is longer than Raft's codec can read efficiently.
func TestPieces(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var sent []*raft.Log
		for i := range rapid.IntRange(0, 4).Draw(t, "entries") {
			size := rapid.OneOf(rapid.IntRange(0, 100), rapid.IntRange(wholeBytes-1, wholeBytes+pieceBytes+1)).Draw(t, "size")
			sent = append(sent, &raft.Log{Index: uint64(5 + i), Term: 3, Data: bytes.Repeat([]byte{byte(i)}, size)})
		}
		pieces := split(sent)
		for _, p := range pieces {
			if len(p.Data) > wholeBytes {
				t.Fatalf("a piece has %d bytes", len(p.Data))
			}
		}
		if n := len(sent); n > 0 && pieces[len(pieces)-1].Index != sent[n-1].Index {
			t.Fatal("raft goes on behind the wrong entry")
		}
		received := make([]*raft.Log, len(pieces))
		for i, p := range pieces {
			l := *p
			received[i] = &l
		}
		received = joinPieces(&raft.AppendEntriesRequest{Entries: received}).Entries
		if len(received) != len(sent) {
			t.Fatalf("%d entries became %d", len(sent), len(received))
		}
		for i, l := range received {
			if l.Index != sent[i].Index || l.Term != 3 || !bytes.Equal(l.Data, sent[i].Data) {
				t.Fatalf("entry %d has changed", i)
			}
		}
	})
}
