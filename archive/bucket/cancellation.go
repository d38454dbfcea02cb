package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// maxCalls limits the calls and open readers of a store. A call that hangs in the kernel keeps a thread.
	maxCalls = 1024
	// cleanUpTime is how long a cancelled change can take to end and to remove its unfinished data.
	cleanUpTime = time.Second
	// explainTime is how long a cancelled read can take to return its own error, which says more.
	explainTime = 200 * time.Millisecond
	// startCheckTime is how long [Open] waits for a file system.
	startCheckTime = 3 * time.Second
)

// abandoning is a store whose methods return when their context ends, even if the store behind it hangs. A context
// cannot interrupt a system call on a network file system, nor minio-go while it gets credentials.
//
// Nobody waits for an abandoned call. Its context has ended, so it stops after the step in which it hangs.
type abandoning struct {
	Store
	calls chan struct{} // has a token for each call that runs
}

func newAbandoning(s Store) Store { return abandoning{s, make(chan struct{}, maxCalls)} }

// start runs do in a goroutine of its own, as soon as the limit allows it.
func (a abandoning) start(ctx context.Context, do func()) error {
	select {
	case a.calls <- struct{}{}:
	case <-ctx.Done():
		return a.unanswered(ctx)
	}
	go func() {
		defer func() { <-a.calls }()
		do()
	}()
	return nil
}

func (a abandoning) unanswered(ctx context.Context) error {
	return fmt.Errorf("%s did not respond in time: %w", a, ctx.Err())
}

// wait returns the error that a call sends. When ctx has ended, it waits only for the time of grace.
func (a abandoning) wait(ctx context.Context, grace time.Duration, done <-chan error) error {
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(grace):
		return a.unanswered(ctx)
	}
}

// run returns the error of do, or abandons it.
func (a abandoning) run(ctx context.Context, grace time.Duration, do func() error) error {
	done := make(chan error, 1)
	if err := a.start(ctx, func() { done <- do() }); err != nil {
		return err
	}
	return a.wait(ctx, grace, done)
}

// collect runs a call that returns a list.
func collect[T any](ctx context.Context, a abandoning, do func() ([]T, error)) ([]T, error) {
	var list []T
	if err := a.run(ctx, explainTime, func() (err error) { list, err = do(); return err }); err != nil {
		return nil, err
	}
	return list, nil
}

func (a abandoning) Put(ctx context.Context, key string, r io.Reader) error {
	lent := &lentReader{r: r}
	defer lent.takeBack()
	var content io.Reader = lent
	if data, ok := r.(section); ok {
		content = lentSection{lent, data}
	}
	return a.run(ctx, cleanUpTime, func() error { return a.Store.Put(ctx, key, content) })
}

func (a abandoning) Swap(ctx context.Context, key string, old, next []byte) error {
	return a.run(ctx, cleanUpTime, func() error { return a.Store.Swap(ctx, key, old, next) })
}

func (a abandoning) Delete(ctx context.Context, key string) error {
	return a.run(ctx, cleanUpTime, func() error { return a.Store.Delete(ctx, key) })
}

func (a abandoning) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	return a.run(ctx, cleanUpTime, func() error { return a.Store.DropUnfinished(ctx, prefix, before) })
}

func (a abandoning) List(ctx context.Context, prefix string) ([]Object, error) {
	return collect(ctx, a, func() ([]Object, error) { return a.Store.List(ctx, prefix) })
}

func (a abandoning) Folders(ctx context.Context, folder string) ([]string, error) {
	return collect(ctx, a, func() ([]string, error) { return a.Store.Folders(ctx, folder) })
}

func (a abandoning) Warnings(ctx context.Context, prefix string) ([]string, error) {
	return collect(ctx, a, func() ([]string, error) { return a.Store.Warnings(ctx, prefix) })
}

// Get passes the object through a pipe, because reading and closing a file can hang, too.
func (a abandoning) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	r, w := io.Pipe()
	reading, cancel := context.WithCancel(ctx)
	context.AfterFunc(reading, func() { w.CloseWithError(a.unanswered(reading)) })
	opened := make(chan error, 1)
	err := a.start(ctx, func() {
		content, err := a.Store.Get(reading, key, offset, length)
		if opened <- err; err == nil {
			defer content.Close()
			_, err = io.Copy(w, content)
			w.CloseWithError(err)
		}
	})
	if err == nil {
		err = a.wait(ctx, explainTime, opened)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return readCloser{cancellable{reading.Err, r}, cancelOnClose(cancel)}, nil
}

type cancelOnClose context.CancelFunc

func (cancel cancelOnClose) Close() error {
	cancel()
	return nil
}

// lentReader keeps an abandoned Put from using a reader that belongs to the caller again.
type lentReader struct {
	mu sync.Mutex
	r  io.Reader // nil: it was taken back
}

var errTakenBack = errors.New("the write was abandoned")

func (l *lentReader) takeBack() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r = nil
}

// whileLent calls use, unless the reader was taken back.
func whileLent[N int | int64](l *lentReader, use func() (N, error)) (N, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.r == nil {
		return 0, errTakenBack
	}
	return use()
}

func (l *lentReader) Read(p []byte) (int, error) {
	return whileLent(l, func() (int, error) { return l.r.Read(p) })
}

// lentSection is a lentReader that is also a [section].
type lentSection struct {
	*lentReader
	data section
}

func (l lentSection) ReadAt(p []byte, offset int64) (int, error) {
	return whileLent(l.lentReader, func() (int, error) { return l.data.ReadAt(p, offset) })
}

func (l lentSection) Seek(offset int64, whence int) (int64, error) {
	return whileLent(l.lentReader, func() (int64, error) { return l.data.Seek(offset, whence) })
}

func (l lentSection) Size() int64 {
	size, _ := whileLent(l.lentReader, func() (int64, error) { return l.data.Size(), nil }) // the next read fails
	return size
}

// checkAtStart returns the error of a check that uses a file system. It returns nil if the check hangs: a node must start
// while its archive is down.
func checkAtStart(check func() error) error {
	done := make(chan error, 1)
	go func() { done <- check() }()
	select {
	case err := <-done:
		return err
	case <-time.After(startCheckTime):
		return nil
	}
}
