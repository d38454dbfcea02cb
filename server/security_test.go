package server

import (
	"errors"
	"testing"

	"github.com/runlog/runlog/server/secure"
)

// A node that was secure does not start without its folder, unless it was in transition before.
func TestForgottenSecure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open, secured := Security{}, Security{Folder: new(secure.Folder)}
	transition := Security{Folder: secured.Folder, Transition: true}
	for i, step := range []struct {
		start   Security
		refused bool
	}{{open, false}, {transition, false}, {open, false}, {secured, false}, {secured, false}, {open, true}, {transition, false}, {open, false}} {
		err := step.start.CheckDir(dir)
		if errors.Is(err, ErrWasSecure) != step.refused || !step.refused && err != nil {
			t.Errorf("start %d: %v", i, err)
		}
		if err == nil {
			err = step.start.markDir(dir)
		}
		if err != nil && !step.refused {
			t.Errorf("start %d: %v", i, err)
		}
	}
}
