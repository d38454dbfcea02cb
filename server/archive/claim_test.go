package archive

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/server/archive/backup"
)

// slowLeader has committed an entry, and applies it only when somebody waits for it.
type slowLeader struct{ *loneLeader }

func (l slowLeader) ReadIndex(ctx context.Context) error {
	_, err := l.Propose(ctx, &command.ForgetPacks{})
	return err
}

// unreadLog is a Raft log whose entries nobody reads.
type unreadLog struct{ backup.Log }

func (unreadLog) Keep(uint64) {}

func TestLongerBackupIsAConflictOnlyAfterCatchingUp(t *testing.T) {
	t.Parallel()
	b := faultybucket.New()
	l := newLoneLeader(t, b)
	l.Node.Log, l.Entries = slowLeader{l}, unreadLog{}
	for _, test := range []struct {
		ahead uint64
		want  error
	}{{1, nil}, {2, errConflict}} {
		b.SetObject(fmt.Sprintf("c/log/%020d-%020d", 1, l.index+test.ahead), []byte("no header, so no terms are compared"))
		if err := l.resume(t.Context(), newSession(l.leader).backup); !errors.Is(err, test.want) {
			t.Errorf("the backup is %d entries ahead: got %v, want %v", test.ahead, err, test.want)
		}
	}
}
