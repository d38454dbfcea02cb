package fsm

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/await"
)

// If one of the last flushes is missing, this is noticed, whatever other data exists.
func TestMissingFlush(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.do(t, batch(t, "r", started))
	m.flushNow(t)
	for i := range 9 {
		m.do(t, batch(t, "r", custom(i)))
		m.flushNow(t)
	}
	last := m.state.Store.Flushes
	if last < 10 {
		t.Fatalf("%d flushes", last)
	}
	if err := m.state.Store.Update(func(txn *badger.Txn) error { return txn.Delete(stored.FlushKey(last - 4)) }); err != nil {
		t.Fatal(err)
	}
	m.close(t)
	if _, err := Open(Config{Dir: dir, Fatal: func(error) {}}); !errors.Is(err, stored.ErrDamaged) {
		t.Errorf("opened: %v", err)
	}
}

// If the MANIFEST is truncated or missing, Badger opens the directory and deletes the tables that are not listed.
func TestShortManifest(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(path string) error{
		"cut":     func(path string) error { return os.Truncate(path, 8) },
		"missing": os.Remove,
	} {
		dir := t.TempDir()
		m := open(t, dir)
		m.do(t, batch(t, "r", started))
		m.flushNow(t)
		m.close(t) // writes a table
		m = open(t, dir)
		st, db := m.state.Store, m.state.Store.Dir()
		m.close(t)
		for range 100 { // as the flusher does, tick by tick
			if err := st.NoteManifest(); err != nil {
				t.Fatal(err)
			}
		}
		if err := harm(filepath.Join(db, "MANIFEST")); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(Config{Dir: dir, Fatal: func(error) {}}); !errors.Is(err, stored.ErrDamaged) {
			t.Errorf("%s: opened: %v", name, err)
		}
		tables, err := filepath.Glob(filepath.Join(db, "*.sst"))
		if err != nil || len(tables) == 0 {
			t.Errorf("%s: the tables are gone, %v", name, err)
		}
	}
}

// If a process is killed while Badger creates or removes a log, the log can be empty. This is not damage.
func TestEmptyLogs(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"00000.mem", "00099.mem", "000000.vlog", "000099.vlog"} { // removed, created
		dir := t.TempDir()
		m := open(t, dir)
		m.do(t, batch(t, "r", started))
		m.flushNow(t)
		db := m.state.Store.Dir()
		m.close(t)
		for _, opens := range []func(){
			func() {
				if _, err := stored.VerifyState(t.Context(), dir); err != nil {
					t.Errorf("%s: verify: %v", name, err)
				}
			},
			func() {
				m := open(t, dir)
				if _, err := m.Run(t.Context(), "r"); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				m.close(t)
			},
		} {
			if err := os.WriteFile(filepath.Join(db, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			opens()
		}
	}
}

// A machine without free disk space, or with too many open files, does not damage data. A note that cannot be written
// is no reason to give up the state.
func TestManifestNoteThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	note := filepath.Join(m.state.Store.Dir(), "manifest-size")
	m.close(t)
	if err := errors.Join(os.RemoveAll(note), os.MkdirAll(filepath.Join(note, "in the way"), 0o700)); err != nil {
		t.Fatal(err)
	}
	fatal, logged := make(chan error, 1), make(chan error, 1)
	own, err := Open(Config{Dir: dir, FlushInterval: time.Millisecond, FlushTimeout: await.Limit, Fatal: func(err error) { fatal <- err },
		Logger: slog.New(slog.NewTextHandler(firstWrite(logged), nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	select {
	case err := <-fatal:
		t.Errorf("the machine stops: %v", err)
	case err := <-logged:
		if !strings.Contains(err.Error(), "manifest-size") {
			t.Error(err)
		}
	case <-time.After(await.Limit):
		t.Error("nothing is said")
	}
}

// firstWrite keeps the first text that is written to it.
type firstWrite chan error

func (f firstWrite) Write(b []byte) (int, error) {
	select {
	case f <- errors.New(string(b)):
	default:
	}
	return len(b), nil
}

// CURRENT names the directory in use. If there is only one directory, losing CURRENT does no harm.
func TestLostCurrent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	m.do(t, batch(t, "r", started))
	m.flushNow(t)
	m.close(t)
	if err := os.WriteFile(filepath.Join(dir, stored.CurrentFile), []byte("eb-1"), 0o600); err != nil {
		t.Fatal(err)
	}
	m = open(t, dir)
	if _, err := m.Run(t.Context(), "r"); err != nil {
		t.Error(err)
	}
	m.close(t)
	if err := errors.Join(os.Remove(filepath.Join(dir, stored.CurrentFile)), os.Mkdir(filepath.Join(dir, "db-2"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Config{Dir: dir, Fatal: func(error) {}}); !errors.Is(err, stored.ErrDamaged) {
		t.Errorf("two to choose from: %v", err)
	}
}
