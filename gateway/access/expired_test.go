package access

import (
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

type keyList map[event.KeyID]*command.Key

func (l keyList) AccessKey(id event.KeyID) *command.Key { return l[id] }
func (l keyList) AccessKeys() []*command.Key            { return nil }

func TestExpired(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1000)
	past, future := event.Time(1000), event.Time(1001)
	keys := keyList{"past": {ExpiresAt: &past}, "future": {ExpiresAt: &future}, "of past": {Creator: "past"}, "of future": {Creator: "future"}, "of gone": {Creator: "gone"}}
	for id, want := range map[event.KeyID]bool{"": false, "past": true, "future": false, "of past": true, "of future": false, "of gone": true, "gone": true} {
		if got := Expired(keys, id, now); got != want {
			t.Errorf("%q: %v", id, got)
		}
	}
}

// A grant with an epoch writes only at this epoch, unless another grant covers the run without a limit.
func TestEpochOfAPermission(t *testing.T) {
	t.Parallel()
	for grants, want := range map[string]event.Epoch{
		`[{"may":["write"],"run":"acme:r","epoch":3}]`:                                                                 3,
		`[{"may":["write"],"run":"acme:r","epoch":3},{"may":["write"],"run":"acme:r","epoch":2}]`:                      3,
		`[{"may":["write"],"run":"acme:r","epoch":3},{"may":["read"],"prefix":"acme:"}]`:                               3,
		`[{"may":["write"],"run":"acme:r","epoch":3},{"may":["write"],"prefix":"acme:"}]`:                              0,
		`[{"may":["write"],"run":"acme:r","epoch":3},{"may":["write"],"thread":"acme:t"}]`:                             0,
		`[{"may":["write"],"run":"acme:r","epoch":3},{"may":["write"],"thread":"acme:u"},{"may":["write"],"run":"s"}]`: 3,
	} {
		p, err := event.ParseGrants([]byte(grants))
		if err != nil {
			t.Fatal(err)
		}
		if got, limited := permission(p).epoch("acme:r", "acme:t"); got != want || limited != (want > 0) {
			t.Errorf("%s: epoch %d", grants, got)
		}
	}
	sandbox, _ := event.ParseGrants([]byte(`[{"may":["read","write","create","delete"],"run":"acme:r","epoch":3}]`))
	for verb, want := range map[event.Verb]bool{event.MayRead: true, event.MayWrite: true, event.MayCreate: false, event.MayDelete: false} {
		if got := permission(sandbox).run(verb, "acme:r"); got != want {
			t.Errorf("%s with an epoch: %v", verb, got)
		}
	}
}
