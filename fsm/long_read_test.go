package fsm

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
)

// stalledReceiver blocks in its first write, like the socket of a client that reads nothing.
type stalledReceiver struct {
	got             bytes.Buffer
	stalled, resume chan struct{}
}

func (r *stalledReceiver) Write(p []byte) (int, error) {
	if r.got.Len() == 0 {
		close(r.stalled)
		<-r.resume
	}
	return r.got.Write(p)
}

// streams are the reads that write the whole state.
var streams = map[string]func(context.Context, *machine, io.Writer) error{
	"backup": func(ctx context.Context, m *machine, w io.Writer) error { return m.Backup(ctx, w) },
	"base":   func(ctx context.Context, m *machine, w io.Writer) error { return m.Base(ctx, w, nil) },
	"export": func(ctx context.Context, m *machine, w io.Writer) error { _, err := m.Export(ctx, w); return err },
}

// openIncompressible returns a machine whose export needs several writes, and that export.
func openIncompressible(t *testing.T) (*machine, *bytes.Buffer) {
	m := open(t, "")
	t.Cleanup(func() { m.close(t) })
	noise := make([]byte, 64<<10)
	rand.Read(noise)
	m.do(t, &command.CreateStream{Name: "s", Messages: [][]byte{noise}})
	var export bytes.Buffer
	must(m.Export(t.Context(), &export))
	return m, &export
}

// checkCutOff fails if content passes as a complete backup or export.
func checkCutOff(t *testing.T, content []byte) {
	t.Helper()
	if stored.VerifyExport(bytes.NewReader(content)) == nil {
		t.Error("the content passes as an export")
	}
	f := must(os.Create(filepath.Join(t.TempDir(), "backup")))
	defer f.Close()
	must(f.Write(content))
	if _, _, err := RestoreBackup(t.Context(), f, testConfig(t.TempDir())); err == nil {
		t.Error("the content is restored as a backup")
	}
}

func TestStalledReceiverDoesNotHoldTheStore(t *testing.T) {
	t.Parallel()
	for name, stream := range streams {
		for _, cause := range []string{"restore", "close"} {
			t.Run(name+"/"+cause, func(t *testing.T) {
				m, snapshot := openIncompressible(t)
				w := &stalledReceiver{stalled: make(chan struct{}), resume: make(chan struct{})}
				resume := sync.OnceFunc(func() { close(w.resume) })
				defer resume()
				streamed, closed := make(chan error, 1), make(chan error, 1)
				go func() { streamed <- stream(t.Context(), m, w) }()
				await.Receive(t, "the first write", w.stalled)

				go func() {
					if cause == "restore" {
						closed <- m.Restore(io.NopCloser(snapshot))
					} else {
						closed <- m.Close()
					}
				}()
				if err := await.Receive(t, "the end of the "+cause, closed); err != nil {
					t.Fatal(err)
				}
				resume()
				if err := await.Receive(t, "the end of the "+name, streamed); !errors.Is(err, errReplaced) {
					t.Errorf("it ended with %v", err)
				}
				checkCutOff(t, w.got.Bytes())
				if cause == "restore" {
					if err := stream(t.Context(), m, io.Discard); err != nil {
						t.Errorf("the retry: %v", err)
					}
				}
			})
		}
	}
}

// The error must not blame the archive. Nothing was written yet, so the node can still respond with it.
func TestRestoreEndsABackupThatWaitsForTheArchive(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	m.addTurn(t, "r", "text")
	m.archiveAll(t)
	asked, ended := make(chan struct{}), make(chan error, 1)
	packs.reset(func(ctx context.Context) error {
		close(asked)
		<-ctx.Done()
		return ctx.Err()
	})
	var got bytes.Buffer
	go func() { ended <- m.Backup(t.Context(), &got) }()
	await.Receive(t, "the request to the archive", asked)
	m.restoreFrom(t, m)
	if err := await.Receive(t, "the end of the backup", ended); !errors.Is(err, errReplaced) || got.Len() > 0 {
		t.Errorf("it ended after %d bytes with %v", got.Len(), err)
	}
}

// fullDisk has room for a number of bytes.
type fullDisk struct{ room int }

func (d *fullDisk) Write(p []byte) (int, error) {
	if d.room -= len(p); d.room < 0 {
		return 0, syscall.ENOSPC
	}
	return len(p), nil
}

// The last write can fail after the read of the store has succeeded.
func TestStreamFailsWithItsReceiver(t *testing.T) {
	t.Parallel()
	m, _ := openIncompressible(t)
	for name, stream := range streams {
		var whole bytes.Buffer
		if err := stream(t.Context(), m, &whole); err != nil {
			t.Fatal(err)
		}
		for _, room := range []int{0, whole.Len() - 1} {
			if err := stream(t.Context(), m, &fullDisk{room}); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("%s with room for %d of %d bytes: %v", name, room, whole.Len(), err)
			}
		}
	}
}
