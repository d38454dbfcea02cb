package fsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// coldPacks is a source that has some packs, but does not give them.
type coldPacks struct {
	PackSource
	cold   map[command.PackID]bool
	opened int
}

func (p *coldPacks) OpenPack(ctx context.Context, id command.PackID) (io.ReadCloser, error) {
	if p.opened++; p.cold[id] {
		return nil, errors.New("the object is in cold storage")
	}
	return p.PackSource.OpenPack(ctx, id)
}

func TestUnreadablePacksHoldUpNoOthers(t *testing.T) {
	t.Parallel()
	for _, cold := range []int{1, maxUnreadablePacks, maxUnreadablePacks + 1} {
		m, packs := archiving(t)
		source := &coldPacks{PackSource: packs, cold: map[command.PackID]bool{}}
		var last command.PackID
		for i := range cold + 2 { // the cold packs, a missing one and a good one
			m.addTurn(t, event.RunID(fmt.Sprint("r", i)), "text")
			c := m.upload(t, m.waiting(t))
			m.do(t, c)
			if last, source.cold[c.Pack] = c.Pack, i < cold; i == cold {
				delete(packs.objects, c.Pack)
			}
		}
		m.state.Packs = source
		perPack := m.copyKeys(t) / (cold + 2)
		now := time.Now()
		for range 1 + cold/maxUnreadablePacks {
			source.opened = 0
			if _, err := m.DropLocalCopies(t.Context(), now); !errors.Is(err, event.ErrArchiveUnavailable) || source.opened > maxUnreadablePacks+2 {
				t.Fatalf("%d cold packs: %v after %d requests", cold, err, source.opened)
			}
		}
		if n := m.copyKeys(t); n != (cold+1)*perPack {
			t.Errorf("%d cold packs: %d keys are left, and only the %d of pack %s must be gone", cold, n, perPack, last.Name())
		}
		clear(source.cold)
		if damaged, err := m.DropLocalCopies(t.Context(), now); len(damaged) != 1 || err != nil || m.copyKeys(t) != perPack {
			t.Errorf("%d cold packs are back: damaged %v, error %v, %d keys", cold, damaged, err, m.copyKeys(t))
		}
	}
}

func TestBlankPackOfAnyLength(t *testing.T) {
	t.Parallel()
	keep := []Block{{Offset: 10, Size: 2}, {Offset: 14, Size: 2}}
	const content, want = "RUNLOGP1aabbccddee", "RUNLOGP1\x00\x00bb\x00\x00dd\x00\x00"
	for n := range len(content) + 1 {
		if got := BlankPack([]byte(content[:n]), keep); string(got) != want[:n] {
			t.Errorf("got %q, want %q", got, want[:n])
		}
	}
}
