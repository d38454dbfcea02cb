package bucket

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// frozen is a store that ignores contexts. Each call hangs until the channel is closed. Only the object "opens" can be
// opened before, and reading it hangs.
type frozen chan struct{}

func (f frozen) wait() error { <-f; return io.ErrUnexpectedEOF }

func (f frozen) Put(_ context.Context, _ string, r io.Reader) error {
	<-f
	_, err := io.ReadAll(r)
	return err
}

func (f frozen) Get(_ context.Context, key string, _, _ int64) (io.ReadCloser, error) {
	if key != "opens" {
		<-f
	}
	return f, nil
}

func (f frozen) Read([]byte) (int, error)                                { return 0, f.wait() }
func (f frozen) Close() error                                            { return f.wait() }
func (f frozen) Swap(context.Context, string, []byte, []byte) error      { return f.wait() }
func (f frozen) List(context.Context, string) ([]Object, error)          { return nil, f.wait() }
func (f frozen) Folders(context.Context, string) ([]string, error)       { return nil, f.wait() }
func (f frozen) Delete(context.Context, string) error                    { return f.wait() }
func (f frozen) DropUnfinished(context.Context, string, time.Time) error { return f.wait() }
func (f frozen) Warnings(context.Context, string) ([]string, error)      { return nil, f.wait() }
func (f frozen) String() string                                          { return "frozen" }

func errorOf[T any](_ T, err error) error { return err }

// endsWithContext requires that call fails because its context ends.
func endsWithContext(t *testing.T, name string, call func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s: %v", name, err)
	}
}

func TestCallsThatHangAreAbandoned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, content := make(frozen), strings.NewReader("content")
		s := newCancellableStore(f)
		for name, call := range map[string]func(context.Context) error{
			"Put":            func(ctx context.Context) error { return s.Put(ctx, "k", content) },
			"Swap":           func(ctx context.Context) error { return s.Swap(ctx, "k", nil, nil) },
			"Get":            func(ctx context.Context) error { return errorOf(s.Get(ctx, "k", 0, ToEnd)) },
			"Read":           func(ctx context.Context) error { return errorOf(Read(ctx, s, "opens", 0, ToEnd)) },
			"List":           func(ctx context.Context) error { return errorOf(s.List(ctx, "")) },
			"Folders":        func(ctx context.Context) error { return errorOf(s.Folders(ctx, "")) },
			"Delete":         func(ctx context.Context) error { return s.Delete(ctx, "k") },
			"DropUnfinished": func(ctx context.Context) error { return s.DropUnfinished(ctx, "", time.Now()) },
			"Warnings":       func(ctx context.Context) error { return errorOf(s.Warnings(ctx, "")) },
		} {
			endsWithContext(t, name, call)
		}
		for range maxCalls + 1 {
			endsWithContext(t, "at the limit", func(ctx context.Context) error { return s.Delete(ctx, "k") })
		}
		if err := checkAtStart(f.wait); err != nil {
			t.Errorf("a check that hangs prevents the start: %v", err)
		}
		close(f)
		synctest.Wait()
		if content.Len() != len("content") {
			t.Error("an abandoned Put has used the caller's reader")
		}
		if err := s.Put(t.Context(), "k", content); err != nil || content.Len() > 0 {
			t.Errorf("after the store has recovered: %v", err)
		}
	})
}

// replaceByPipe makes opening a file hang until the test ends.
func replaceByPipe(t *testing.T, file string) {
	if err := errors.Join(os.RemoveAll(file), syscall.Mkfifo(file, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if f, err := os.OpenFile(file, os.O_RDWR, 0); err == nil {
			f.Close()
		}
	})
}

func TestFilesThatHang(t *testing.T) {
	setEnvironment(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "k")
	if err := os.WriteFile(file, []byte("[default]\naws_access_key_id=a\naws_secret_access_key=b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	stores := map[string]Store{}
	for name, c := range map[string]Config{
		"an object":       {URL: dir},
		"the credentials": {URL: "s3://history", Endpoint: serve(t, http.NotFound), Credentials: file},
	} {
		var err error
		if stores[name], err = Open(c); err != nil {
			t.Fatal(err)
		}
	}
	replaceByPipe(t, file)
	for name, s := range stores {
		endsWithContext(t, name, func(ctx context.Context) error { return errorOf(Read(ctx, s, "k", 0, ToEnd)) })
	}
}
