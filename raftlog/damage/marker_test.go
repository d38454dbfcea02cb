package damage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/runlog/runlog/fsm/stored"
)

func TestCondemn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want Part
	}{
		{errors.New("a write of the log takes longer than 3s"), None},
		{fmt.Errorf("%w: %w", ErrVote, ErrLog), None},
		{fmt.Errorf("read run r: %w", stored.ErrDamaged), State},
		{fmt.Errorf("start: %w", ErrState), State},
		{fmt.Errorf("%w: at entry 7", ErrDiverged), State},
		{errors.Join(stored.ErrDamaged, ErrLog), Log},
	} {
		dir := t.TempDir()
		part, err := Condemn(dir, c.err)
		d, err2 := Noted(dir)
		if part != c.want || err != nil || err2 != nil || (d == nil) != (c.want == None) || d != nil && d.Part != c.want {
			t.Errorf("%v: %q, noted %+v; %v, %v", c.err, part, d, err, err2)
		}
	}
	dir := t.TempDir()
	for _, err := range []error{ErrLog, stored.ErrDamaged} {
		if _, err := Condemn(dir, err); err != nil {
			t.Fatal(err)
		}
	}
	if d, err := Noted(dir); err != nil || d.Part != Log {
		t.Errorf("after the log and then the state: %+v, %v", d, err)
	}
	if err := os.WriteFile(filepath.Join(dir, markerFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if d, err := Noted(dir); err != nil || d.Part != Log {
		t.Errorf("a damaged note: %+v, %v", d, err)
	}
}
