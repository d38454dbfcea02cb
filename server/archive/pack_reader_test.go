package archive

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/test/faultybucket"
)

// testPack is a pack of 4-byte blocks, and a reader for it.
type testPack struct {
	*reader
	bucket *faultybucket.Bucket
	id     command.PackID
	data   []byte
}

func withReader(t *testing.T, cacheBytes int, f func(*testing.T, *testPack)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &testPack{bucket: faultybucket.New(), id: command.PackID{Cluster: "c", Term: 1, Number: 2}}
		for i := range 1000 {
			p.data = append(p.data, byte(i), byte(i>>8), 'a', 'b')
		}
		p.bucket.SetObject("c/packs/1-2", p.data)
		p.bucket.SetObject("c/owner", []byte("token"))
		p.reader = newReader(t.Context(), p.bucket, cacheBytes, slog.New(slog.DiscardHandler))
		t.Cleanup(p.close)
		f(t, p)
	})
}

// read reads the block with a number, and checks its bytes.
func (p *testPack) read(ctx context.Context, n int) error {
	want := p.data[4*n:][:4]
	got, err := p.ReadBlock(ctx, fsm.Block{Pack: p.id, Offset: int64(4 * n), Size: 4, Hash: xxhash.Sum64(want)})
	if err == nil && !bytes.Equal(got, want) {
		return errors.New("wrong bytes")
	}
	return err
}

func (p *testPack) gets() int { return p.bucket.Count(faultybucket.Get, "") }

func TestCacheHasALimit(t *testing.T) {
	withReader(t, 2*(entryBytes+4), func(t *testing.T, p *testPack) {
		for _, step := range []struct{ block, gets int }{{0, 1}, {1, 2}, {0, 2}, {2, 3}, {0, 3}, {1, 4}} {
			if err := p.read(t.Context(), step.block); err != nil || p.gets() != step.gets {
				t.Fatalf("%+v: %v after %d requests", step, err, p.gets())
			}
		}
	})
}

func TestReadsShareRequestsAndHaveALimit(t *testing.T) {
	withReader(t, 1<<20, func(t *testing.T, p *testPack) {
		p.bucket.SetFault(faultybucket.Slow(time.Second))
		began := time.Now()
		var reads sync.WaitGroup
		for i := range 2 * (maxRequests + 1) {
			reads.Go(func() {
				if err := p.read(t.Context(), i/2); err != nil {
					t.Error(err)
				}
			})
		}
		reads.Wait()
		if p.gets() != maxRequests+1 || time.Since(began) != 2*time.Second {
			t.Errorf("%d requests in %s", p.gets(), time.Since(began))
		}
	})
}

func TestFetchOutlivesItsCaller(t *testing.T) {
	withReader(t, 1<<20, func(t *testing.T, p *testPack) {
		p.bucket.SetFault(faultybucket.Slow(3 * time.Second))
		for _, want := range []error{context.DeadlineExceeded, nil} {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			if err := p.read(ctx, 0); !errors.Is(err, want) || p.gets() != 1 {
				t.Errorf("got %v after %d requests, want %v", err, p.gets(), want)
			}
			cancel()
		}
	})
}

func TestStoreThatIgnoresItsContext(t *testing.T) {
	withReader(t, 1<<20, func(t *testing.T, p *testPack) {
		release := make(chan struct{})
		defer close(release)
		p.bucket.SetFault(func(_ context.Context, _ faultybucket.Request, do func() error) error { <-release; return do() })
		for n, want := range []time.Duration{fetchWithin, waitWhileStalled} {
			began := time.Now()
			if err := p.read(t.Context(), n); !errors.Is(err, event.ErrArchiveUnavailable) || time.Since(began) != want {
				t.Errorf("got %v after %s, want to wait %s", err, time.Since(began), want)
			}
		}
		p.bucket.SetFault(nil)
		if err := errors.Join(p.read(t.Context(), 2), p.recentFailure()); err != nil {
			t.Errorf("after the bucket works again: %v", err)
		}
	})
}

func TestDamageIsReportedAndNotCached(t *testing.T) {
	withReader(t, 1<<20, func(t *testing.T, p *testPack) {
		for name, content := range map[string][]byte{"missing": nil, "short": p.data[:6], "changed": make([]byte, len(p.data))} {
			p.bucket.SetObject("c/packs/1-2", content)
			for _, ctx := range []context.Context{t.Context(), p.withWholePack(t.Context(), p.id)} {
				if err := p.read(ctx, 1); !errors.Is(err, event.ErrArchiveDamaged) || errors.Is(err, event.ErrArchiveUnavailable) {
					t.Errorf("%s: %v", name, err)
				}
			}
			if len(p.damaged) != 1 || <-p.damaged != p.id {
				t.Errorf("%s: the pack was not reported once", name)
			}
		}
		p.bucket.SetObject("c/packs/1-2", p.data)
		if err := p.read(t.Context(), 1); err != nil {
			t.Error(err)
		}
	})
}

func TestWholePackNeedsOneRequest(t *testing.T) {
	withReader(t, 1<<20, func(t *testing.T, p *testPack) {
		ctx := p.withWholePack(t.Context(), p.id)
		for n := range 1000 {
			if err := p.read(ctx, n); err != nil || p.gets() != 1 {
				t.Fatalf("block %d: %v after %d requests", n, err, p.gets())
			}
		}
	})
}
