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

// cancellableStore wraps a store, so that its methods return when their context ends, even if the store hangs. A context
// cannot interrupt a system call on a network file system, nor minio-go while it gets credentials.
//
// Nobody waits for an abandoned call. Its context has ended, so it stops after the step in which it hangs.
type cancellableStore struct {
	Store
	calls chan struct{} // has a token for each call that runs
}

func newCancellableStore(s Store) Store { return cancellableStore{s, make(chan struct{}, maxCalls)} }

// start runs do in a goroutine of its own, as soon as the limit allows it.
func (a cancellableStore) start(ctx context.Context, do func()) error {
	select {
	case a.calls <- struct{}{}:
	case <-ctx.Done():
		return a.timeoutError(ctx)
	}
	go func() {
		defer func() { <-a.calls }()
		do()
	}()
	return nil
}

func (a cancellableStore) timeoutError(ctx context.Context) error {
	return fmt.Errorf("%s did not respond in time: %w", a, ctx.Err())
}

// wait returns the error that a call sends on done. After ctx has ended, it waits only for the grace period.
func (a cancellableStore) wait(ctx context.Context, grace time.Duration, done <-chan error) error {
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(grace):
		return a.timeoutError(ctx)
	}
}

// run returns the error of do, or abandons it.
func (a cancellableStore) run(ctx context.Context, grace time.Duration, do func() error) error {
	done := make(chan error, 1)
	if err := a.start(ctx, func() { done <- do() }); err != nil {
		return err
	}
	return a.wait(ctx, grace, done)
}

// collect runs a call that returns a list.
func collect[T any](ctx context.Context, a cancellableStore, do func() ([]T, error)) ([]T, error) {
	var list []T
	if err := a.run(ctx, explainTime, func() (err error) { list, err = do(); return err }); err != nil {
		return nil, err
	}
	return list, nil
}

func (a cancellableStore) Put(ctx context.Context, key string, r io.Reader) error {
	revocable := &revocableReader{r: r}
	defer revocable.revoke()
	var content io.Reader = revocable
	// The S3 store sends a section (data with a size that can be read again) without copying it. The wrapper must keep that ability.
	if data, ok := r.(section); ok {
		content = revocableSection{revocable, data}
	}
	return a.run(ctx, cleanUpTime, func() error { return a.Store.Put(ctx, key, content) })
}

func (a cancellableStore) Swap(ctx context.Context, key string, old, next []byte) error {
	return a.run(ctx, cleanUpTime, func() error { return a.Store.Swap(ctx, key, old, next) })
}

func (a cancellableStore) Delete(ctx context.Context, key string) error {
	return a.run(ctx, cleanUpTime, func() error { return a.Store.Delete(ctx, key) })
}

func (a cancellableStore) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	return a.run(ctx, cleanUpTime, func() error { return a.Store.DropUnfinished(ctx, prefix, before) })
}

func (a cancellableStore) List(ctx context.Context, prefix string) ([]Object, error) {
	return collect(ctx, a, func() ([]Object, error) { return a.Store.List(ctx, prefix) })
}

func (a cancellableStore) Folders(ctx context.Context, folder string) ([]string, error) {
	return collect(ctx, a, func() ([]string, error) { return a.Store.Folders(ctx, folder) })
}

func (a cancellableStore) Warnings(ctx context.Context, prefix string) ([]string, error) {
	return collect(ctx, a, func() ([]string, error) { return a.Store.Warnings(ctx, prefix) })
}

// Get passes the object through a pipe, because reading and closing a file can hang, too.
func (a cancellableStore) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	r, w := io.Pipe()
	// The context reading ends with ctx, or when the caller closes the reader. That closes the pipe, so neither side stays blocked.
	reading, cancel := context.WithCancel(ctx)
	context.AfterFunc(reading, func() { w.CloseWithError(a.timeoutError(reading)) })
	opened := make(chan error, 1)
	err := a.start(ctx, func() {
		content, err := a.Store.Get(reading, key, offset, length)
		opened <- err
		if err == nil {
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
	// The result reads from the pipe, and fails once the context reading has ended. Closing the result ends that context.
	return readCloser{cancellable{reading.Err, r}, cancelOnClose(cancel)}, nil
}

type cancelOnClose context.CancelFunc

func (cancel cancelOnClose) Close() error {
	cancel()
	return nil
}

// revocableReader wraps the reader that a caller has given to Put. An abandoned Put can still run after it has returned. So the
// reader is revoked at the return, and the caller can use it again.
type revocableReader struct {
	mu sync.Mutex
	r  io.Reader // nil: it was revoked
}

var errRevoked = errors.New("the write was abandoned")

func (l *revocableReader) revoke() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r = nil
}

// unlessRevoked calls use, unless the reader was revoked.
func unlessRevoked[N int | int64](l *revocableReader, use func() (N, error)) (N, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.r == nil {
		return 0, errRevoked
	}
	return use()
}

func (l *revocableReader) Read(p []byte) (int, error) {
	return unlessRevoked(l, func() (int, error) { return l.r.Read(p) })
}

// revocableSection is a revocableReader that is also a [section].
type revocableSection struct {
	*revocableReader
	data section
}

func (l revocableSection) ReadAt(p []byte, offset int64) (int, error) {
	return unlessRevoked(l.revocableReader, func() (int, error) { return l.data.ReadAt(p, offset) })
}

func (l revocableSection) Seek(offset int64, whence int) (int64, error) {
	return unlessRevoked(l.revocableReader, func() (int64, error) { return l.data.Seek(offset, whence) })
}

func (l revocableSection) Size() int64 {
	size, _ := unlessRevoked(l.revocableReader, func() (int64, error) { return l.data.Size(), nil }) // the next read fails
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
