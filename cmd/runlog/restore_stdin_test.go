package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
)

func TestCopyOfAPipedBackupHasNoName(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	f, release, err := (&restoreCmd{File: "-"}).open(t.Context(), strings.NewReader("backup"))
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("a kill would leave %v, %v", left, err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, 100)); err != nil || string(got) != "backup" {
		t.Errorf("the copy has %q, %v", got, err)
	}
}

func TestSignalEndsTheRestoreFromAnOpenPipe(t *testing.T) {
	t.Parallel()
	ctx, signal := context.WithCancel(t.Context())
	in, sender := io.Pipe()
	defer sender.Close()
	go func() {
		sender.Write([]byte("the first half")) // returns when the command reads
		signal()
	}()
	data, stderr := filepath.Join(t.TempDir(), "n1"), &strings.Builder{}
	args := []string{"restore", "-", "--keep-keys", "--resume", "--id", "n1", "--data", data, "--bootstrap", "n1=127.0.0.1:2@127.0.0.1:1"}
	if code := run(ctx, args, &cli.Terminal{In: in, Out: io.Discard, Err: stderr}); code != exitFailed || stderr.String() != "runlog: interrupted\n" {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the data directory: %v", err)
	}
}
