package logstore

import (
	"bytes"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

func TestRenew(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{WAL, Bolt} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			l, err := OpenLog(dir, kind, slog.New(slog.DiscardHandler))
			check(err)
			store := func(index uint64, text string) error {
				return l.StoreLog(&raft.Log{Index: index, Term: 1, Type: raft.LogNoop, Data: bytes.Repeat(fmt.Append(nil, text, index), 500)})
			}
			for index := uint64(1); index <= 20; index++ {
				check(store(index, "secret"))
			}
			check(l.DeleteRange(18, 20)) // another leader replaces them
			check(store(18, "secret"))

			finish, err := l.Renew()
			check(err)
			check(store(19, "public"))
			check(store(20, "public"))
			if kind == WAL && finish() == nil {
				t.Error("the renewal has finished while the old entries exist")
			}
			check(l.DeleteRange(1, 19))
			const last = 60
			var writer sync.WaitGroup
			writer.Go(func() {
				for index := uint64(21); index <= last; index++ {
					if err := store(index, "public"); err != nil {
						t.Error(err)
					}
				}
			})
			err = finish()
			writer.Wait()
			check(err)
			check(store(last+1, "public"))
			check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return err
				}
				b, err := os.ReadFile(path)
				if bytes.Contains(b, []byte("secret")) {
					t.Errorf("%s has an old entry", d.Name())
				}
				return err
			}))

			check(l.Close())
			l, err = OpenLog(dir, kind, slog.New(slog.DiscardHandler))
			check(err)
			defer l.Close()
			check(l.Check(19))
			first, _ := l.FirstIndex()
			if end, _ := l.LastIndex(); first != 20 || end != last+1 {
				t.Errorf("the log has the entries %d to %d", first, end)
			}
		})
	}
}
