package diskspace

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

const mib = 1 << 20

func TestLevels(t *testing.T) {
	t.Parallel()
	m := Marks{Low: 1000 * mib, Full: 600 * mib} // margin 100 MiB
	level := Ample
	for _, c := range []struct {
		free uint64
		want Level
	}{
		{1000, Ample}, {999, Low}, {1050, Low}, {1100, Ample}, // low ends only above its mark
		{999, Low}, {600, Low}, {599, Full}, {699, Full}, {700, Low}, {1099, Low}, {1100, Ample},
		{0, Full}, {5000, Ample}, // a large file was written and deleted
	} {
		if level = m.next(level, c.free*mib); level != c.want {
			t.Fatalf("%d MiB free: %s, want %s", c.free, level, c.want)
		}
	}
}

// TestLevelsAreSafe: after any sequence of readings the level is never better than the free space allows, and
// some space above a mark always ends its level.
func TestLevelsAreSafe(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		full := rapid.Uint64Range(0, 1<<40).Draw(t, "full")
		m := Marks{Full: full, Low: full + rapid.Uint64Range(1, 1<<40).Draw(t, "gap")}
		was := Level(rapid.IntRange(0, 2).Draw(t, "was"))
		free := rapid.Uint64Range(0, 1<<42).Draw(t, "free")
		got := m.next(was, free)
		switch {
		case free < m.Full && got != Full, free < m.Low && got == Ample:
			t.Fatalf("%d free of %+v: %s", free, m, got)
		case free >= m.Low+m.Margin() && got != Ample:
			t.Fatalf("%d free of %+v after %s: still %s", free, m, was, got)
		}
	})
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(5000 * mib)
		w, err := newWatch(Marks{Low: 1000 * mib, Full: 600 * mib}, func() (uint64, error) { return free.Load(), nil })
		if r := w.Read(); err != nil || r.Free != 5000*mib || r.Level != Ample || r.Tight() {
			t.Fatalf("%+v, %v", r, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { w.Run(ctx); close(done) }()
		go func() { time.Sleep(time.Minute); free.Store(10 * mib) }()
		began := time.Now()
		r, err := w.Await(ctx, func(l Level) bool { return l == Full })
		if took := time.Since(began); err != nil || r.Free != 10*mib || !r.Tight() || took > time.Minute+2*sampleEvery {
			t.Errorf("%+v after %s, %v", r, took, err)
		}
		cancel()
		<-done
		if _, err := w.Await(ctx, func(l Level) bool { return l == Low }); err == nil {
			t.Error("the wait outlives its context")
		}
	})
}

func TestMarksInTheWrongOrder(t *testing.T) {
	t.Parallel()
	if _, err := New(t.TempDir(), Marks{Low: mib, Full: mib}); err == nil {
		t.Error("taken")
	}
	if _, err := New("/nowhere", Marks{Low: 2 * mib, Full: mib}); err == nil {
		t.Error("a directory that is not there has room")
	}
}

func TestSpare(t *testing.T) {
	t.Parallel()
	marks := Marks{Low: 1024, Full: 512}
	for free, want := range map[uint64]uint64{0: 0, 640: 0, 700: 60, 768: 128, 1030: 128, 1152: 128, 3024: 2000} {
		if got := (Reading{Free: free, Marks: marks}).Spare(); got != want {
			t.Errorf("a disk with %d free bytes can spare %d, want %d", free, got, want)
		}
	}
}
