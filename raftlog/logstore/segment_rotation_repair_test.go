package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/runlog/runlog/internal/test/tier"
)

// smallSegment is the size of a segment that a few entries fill.
const smallSegment = 16 << 10

// entryOf returns an entry whose content depends on its index.
func entryOf(index uint64, size int) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogNoop, Data: bytes.Repeat([]byte{byte(index)}, size)}
}

// checkEntries checks that the log has the entries 1 to last, as entryOf made them.
func checkEntries(t *testing.T, l raft.LogStore, last uint64) {
	t.Helper()
	if got, err := l.LastIndex(); err != nil || got != last {
		t.Fatalf("the log ends at entry %d (%v), want %d", got, err, last)
	}
	for i := uint64(1); i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil || len(e.Data) == 0 || len(bytes.Trim(e.Data, string([]byte{byte(i)}))) > 0 {
			t.Fatalf("entry %d: %d bytes, %v", i, len(e.Data), err)
		}
	}
}

// unrecorded is a meta store that fails from its second change of the segments on, as if the process had ended
// before.
type unrecorded struct{ metadb.BoltMetaDB }

func (u *unrecorded) CommitState(s types.PersistentState) error {
	if len(s.Segments) > 1 {
		return errors.New("the process is gone")
	}
	return u.BoltMetaDB.CommitState(s)
}

// sealedUnrecorded writes a log to dir. Its last segment is sealed, but the meta store does not say so. Its entries
// are 1 to last.
func sealedUnrecorded(t *testing.T, dir string) (last uint64) {
	t.Helper()
	w, err := wal.Open(dir, wal.WithMetaStore(&unrecorded{}), wal.WithSegmentSize(smallSegment),
		wal.WithSegmentFiler(segment.NewFiler(dir, segmentFS{walfs.New()})))
	if err != nil {
		t.Fatal(err)
	}
	for {
		err := w.StoreLog(entryOf(last+1, smallSegment/4))
		if errors.Is(err, wal.ErrSealed) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		last++
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return last
}

// If the last segment was sealed but not recorded, the log is complete and continues in the next segment.
func TestSealedSegmentIsRecorded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	last := sealedUnrecorded(t, dir)
	for range 3 {
		l, err := openWAL(dir, smallSegment, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		checkEntries(t, l, last)
		if err := l.StoreLog(entryOf(last+1, 100)); err != nil {
			t.Fatalf("store entry %d: %v", last+1, err)
		}
		last++
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The write that seals a segment can be cut short at any point. The earlier writes stay, and the log continues.
func TestSealingWriteCutShort(t *testing.T) {
	t.Parallel()
	whole := t.TempDir()
	last := sealedUnrecorded(t, whole)
	files, err := filepath.Glob(filepath.Join(whole, "*.wal"))
	if err != nil || len(files) != 1 {
		t.Fatalf("segments %v, %v", files, err)
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	meta, err := os.ReadFile(filepath.Join(whole, metadb.FileName))
	if err != nil {
		t.Fatal(err)
	}
	end := len(bytes.TrimRight(b, "\x00"))
	end += (frameHeaderBytes - end%frameHeaderBytes) % frameHeaderBytes
	f, err := os.Open(files[0])
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	s, err := scanSegment(f)
	if err != nil || int(s.end) != end || s.entries != last || s.index == 0 {
		t.Fatalf("%+v, %v; want the end at %d", s, err, end)
	}
	// The write is cut in the entry, in its index and in the commit frame. Sometimes it also has a hole, because a
	// disk can write the parts in any order.
	for _, lost := range [][2]int{
		{end - 4, end}, {end - 8, end}, {end - 12, end}, {end - 40, end}, {int(s.index) - 8, end}, {int(s.index) - 100, end},
		{int(s.index) - 100, int(s.index) - 50}, {int(s.index), int(s.index) + 4},
	} {
		dir := t.TempDir()
		cut := bytes.Clone(b)
		clear(cut[lost[0]:lost[1]])
		if err := errors.Join(os.WriteFile(filepath.Join(dir, filepath.Base(files[0])), cut, 0o600),
			os.WriteFile(filepath.Join(dir, metadb.FileName), meta, 0o600)); err != nil {
			t.Fatal(err)
		}
		for kept := last - 1; kept < last+3; kept++ {
			l, err := openWAL(dir, smallSegment, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatalf("bytes %v lost: %v", lost, err)
			}
			checkEntries(t, l, kept)
			if err := l.StoreLog(entryOf(kept+1, 100)); err != nil {
				t.Fatalf("bytes %v lost: store entry %d: %v", lost, kept+1, err)
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

const (
	crashDir  = "RUNLOG_LOGSTORE_CRASH_DIR"
	crashWait = "RUNLOG_LOGSTORE_CRASH_WAIT"
)

// TestCrashingWriter is not a test. It is the process that TestKilledAfterSealing kills. It opens the log and writes
// entries that each fill a segment. It kills itself a moment after the last one was stored.
func TestCrashingWriter(t *testing.T) {
	dir := os.Getenv(crashDir)
	if dir == "" {
		t.Skip("only as a child of TestKilledAfterSealing")
	}
	wait, err := time.ParseDuration(os.Getenv(crashWait))
	if err != nil {
		t.Fatal(err)
	}
	l, err := openWAL(dir, smallSegment, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	last, err := l.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		last++
		if err := l.StoreLog(entryOf(last, smallSegment)); err != nil {
			t.Fatalf("store entry %d: %v", last, err)
		}
		fmt.Println("stored", last)
	}
	for began := time.Now(); time.Since(began) < wait; { // a timer is not exact enough
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {}
}

// If a process is killed between the write that fills a segment and the record of it, the log can continue.
func TestKilledAfterSealing(t *testing.T) {
	t.Parallel()
	kills := tier.Pick[uint64](12, 200)
	dir := t.TempDir()
	random := rand.New(rand.NewPCG(1, 2))
	for i := range kills {
		wait := time.Duration(0) // usually, the record has not started yet
		if i%2 == 1 {
			wait = time.Duration(random.IntN(int(4 * time.Millisecond)))
		}
		child := exec.Command(os.Args[0], "-test.run=^TestCrashingWriter$", "-test.count=1")
		child.Env = append(os.Environ(), crashDir+"="+dir, crashWait+"="+wait.String())
		out, err := child.CombinedOutput()
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
			t.Fatalf("kill %d, after %s: %v\n%s", i, wait, err, out)
		}
		if last := strconv.FormatUint(3*(i+1), 10); !bytes.Contains(out, []byte("stored "+last+"\n")) {
			t.Fatalf("kill %d, after %s: entry %s is missing:\n%s", i, wait, last, out)
		}
	}
	l, err := openWAL(dir, smallSegment, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	checkEntries(t, l, 3*kills)
}
