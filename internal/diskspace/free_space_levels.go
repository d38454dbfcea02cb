package diskspace

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/runlog/runlog/internal/sleep"
)

// Level says what a node can still do with its free space. Nodes send it to each other, so the numbers must
// stay stable.
type Level uint8

// The levels, with what a node can still do.
const (
	Ample Level = 0 // everything
	Low   Level = 1 // small writes and deletes; if no majority can do more, the cluster rejects other writes
	Full  Level = 2 // nothing: it closes its files, and waits for space
)

// String returns the level's name.
func (l Level) String() string {
	switch l {
	case Ample:
		return "ample"
	case Low:
		return "low"
	}
	return "full"
}

// Marks are the limits of free bytes below which a disk is low or full. Invariant: Full < Low.
type Marks struct{ Low, Full uint64 }

// Reading is the result of the last check.
type Reading struct {
	Free  uint64 // bytes that this process can still write
	Level Level
	Marks
}

// Tight reports whether free space is below the middle between the two marks. Large files that can wait should
// then not be written.
func (r Reading) Tight() bool { return r.Free < r.Full+(r.Low-r.Full)/2 }

// Spare returns the size that a temporary file may have. A larger one could make the disk full. Or it could make the disk low
// until the file is removed, so that the level would fall and rise again with each attempt to write it.
func (r Reading) Spare() uint64 {
	above := func(mark uint64) uint64 { return r.Free - min(r.Free, mark) }
	// The file may use all space above the low mark. Near or below that mark, it may still use one margin, if this leaves another
	// margin above the full mark.
	return max(above(r.Low), min(r.Margin(), above(r.Full+r.Margin())))
}

// Needed returns the free space with which files of that size can be written, and the disk does not become [Reading.NearlyFull].
func (m Marks) Needed(size uint64) uint64 { return m.Full + min(m.Margin(), size) + size }

// NearlyFull reports whether a write of that size must stop, so that the disk does not become full before the next reading.
func (r Reading) NearlyFull(size uint64) bool { return r.Free < r.Full+min(r.Margin(), size)/2 }

// next returns the level after a reading. To leave a level, the free space must be somewhat above its mark.
// Otherwise the level of a disk near the mark would change with every write.
func (m Marks) next(was Level, free uint64) Level {
	switch {
	case free < m.Full, was == Full && free < m.Full+m.Margin():
		return Full
	case free < m.Low, was != Ample && free < m.Low+m.Margin():
		return Low
	}
	return Ample
}

// Margin is the distance above a mark at which its level ends: a quarter of the distance between the marks.
func (m Marks) Margin() uint64 { return (m.Low - m.Full) / 4 }

// sampleEvery is the time between two checks of the disk. A check takes microseconds. In this time a program
// can write about a hundred megabytes.
const sampleEvery = 200 * time.Millisecond

// Watch checks the free space of one file system regularly. Its methods may be called from any goroutine.
type Watch struct {
	marks Marks
	free  func() (uint64, error)

	mu      sync.Mutex
	reading Reading
	changed chan struct{} // closed and replaced when the level changes
}

// New returns a watch for the file system of dir, which must exist. It makes the first check.
func New(dir string, marks Marks) (*Watch, error) {
	return newWatch(marks, func() (uint64, error) {
		var fs unix.Statfs_t
		if err := unix.Statfs(dir, &fs); err != nil {
			return 0, fmt.Errorf("free space of %s: %w", dir, err)
		}
		return available(&fs), nil
	})
}

func newWatch(marks Marks, free func() (uint64, error)) (*Watch, error) {
	if marks.Full >= marks.Low {
		return nil, fmt.Errorf("the mark for a low disk (%d MiB) must be higher than the mark for a full disk (%d MiB)", marks.Low>>20, marks.Full>>20)
	}
	w := &Watch{marks: marks, free: free, changed: make(chan struct{})}
	return w, w.sample()
}

// Read returns the latest reading. It does not check the disk.
func (w *Watch) Read() Reading {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reading
}

// Run checks the disk until ctx is done. If a check fails, the last reading stays valid: writes to the disk
// will show what is wrong.
func (w *Watch) Run(ctx context.Context) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = w.sample()
		case <-ctx.Done():
			return
		}
	}
}

func (w *Watch) sample() error {
	free, err := w.free()
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.reading.Level
	w.reading = Reading{free, w.marks.next(was, free), w.marks}
	if w.reading.Level != was {
		close(w.changed)
		w.changed = make(chan struct{})
	}
	return nil
}

// Await waits for a reading with a wanted level and returns it. It returns at once if the current level is
// wanted.
func (w *Watch) Await(ctx context.Context, wanted func(Level) bool) (Reading, error) {
	for {
		w.mu.Lock()
		r, changed := w.reading, w.changed
		w.mu.Unlock()
		if wanted(r.Level) {
			return r, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return r, ctx.Err()
		}
	}
}

// AwaitFree waits until that many bytes are free.
func (w *Watch) AwaitFree(ctx context.Context, needed uint64) error {
	for w.Read().Free < needed {
		if err := sleep.For(ctx, sampleEvery); err != nil {
			return err
		}
	}
	return nil
}
