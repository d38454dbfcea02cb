package fsm

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func keys(m *machine) string {
	var ids []string
	for _, k := range m.AccessKeys() {
		ids = append(ids, string(k.ID))
	}
	return strings.Join(ids, " ")
}

// What was created with a key is removed with it. A restart, a backup and a snapshot have the same keys.
func TestRevokingRemovesWhatTheKeyCreated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	create := func(id, creator event.KeyID) command.Command {
		return &command.CreateKey{ID: id, Creator: creator, Public: command.PublicKey{id[0]}, Grants: []event.Grant{{May: []event.Verb{event.MayObserve}}}}
	}
	subscribe := func(id command.SubscriptionID, owner event.KeyID) command.Command {
		return &command.OwnedSubscribe{Owner: owner, ID: id, Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "*", LeaseMs: 1000}}
	}
	for _, c := range []command.Command{
		create("a", ""), create("b", "a"), create("c", ""), subscribe("of-a", "a"), subscribe("of-b", "b"), subscribe("of-c", "c"),
		&command.Subscribe{ID: "free", Config: command.SubscriptionConfig{Type: command.SubscriptionWebhook, Pattern: "*", LeaseMs: 1000}},
	} {
		if r := m.do(t, c)[0]; r.Refusal != nil {
			t.Fatalf("%T: %v", c, r.Refusal)
		}
	}
	m.do(t, command.RevokeKey{ID: "a"})
	check := func(when, want string) {
		t.Helper()
		if got := keys(m); got != want {
			t.Errorf("%s: keys %q, want %q", when, got, want)
		}
		for id, kept := range map[command.SubscriptionID]bool{"of-a": false, "of-b": false, "of-c": want != "", "free": true} {
			if _, err := m.Subscription(t.Context(), id); (err == nil) != kept {
				t.Errorf("%s: subscription %s: %v", when, id, err)
			}
		}
	}
	check("revoked", "c")
	for _, late := range []command.Command{create("d", "a"), subscribe("late", "a"), command.RotateKey{ID: "a"}} {
		if r := m.do(t, late)[0]; r.Refusal == nil || r.Refusal.Code() != event.CodeKeyNotFound {
			t.Errorf("%T after the revocation: %v", late, r.Refusal)
		}
	}
	m.close(t)
	m = open(t, dir)
	defer m.close(t)
	check("after a restart", "c")
	m.do(t, command.ForgetKeys{})
	check("forgotten", "")
}

// Other nodes wait for the entry that KeysChanged names before they trust their keys.
func TestKeysChanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	for _, c := range []struct {
		command.Command
		changes bool
	}{
		{&command.CreateKey{ID: "k", Public: command.PublicKey{1}}, true}, {command.CreateRun{Run: "r", Thread: "r"}, false},
		{command.RotateKey{ID: "k", Public: command.PublicKey{2}}, true}, {command.RevokeKey{ID: "k"}, true}, {command.RevokeKey{ID: "k"}, false},
	} {
		before := m.KeysChanged()
		m.do(t, c.Command)
		if want := map[bool]uint64{true: m.Applied(), false: before}[c.changes]; m.KeysChanged() != want {
			t.Errorf("%T: keys changed in entry %d, want %d", c.Command, m.KeysChanged(), want)
		}
	}
	m.close(t)
	m = open(t, dir)
	defer m.close(t)
	if m.KeysChanged() != m.Applied() {
		t.Errorf("after a restart: %d of %d", m.KeysChanged(), m.Applied())
	}
}

func TestRotatedKeyHasItsOldHalfForAWhile(t *testing.T) {
	t.Parallel()
	m := open(t, t.TempDir())
	defer m.close(t)
	m.do(t, &command.CreateKey{ID: "k", Public: command.PublicKey{1}})
	far := event.Time(1 << 50)
	m.do(t, command.RotateKey{ID: "k", Public: command.PublicKey{2}, OldUntil: far})
	m.do(t, command.RotateKey{ID: "k", Public: command.PublicKey{3}, OldUntil: 1}) // over already
	k := m.AccessKey("k")
	if len(k.Halves) != 2 || k.Halves[0].Public[0] != 3 || k.Halves[0].Until != 0 || k.Halves[1].Public[0] != 1 || k.Halves[1].Until != far {
		t.Errorf("%+v", k.Halves)
	}
	m.do(t, command.RotateKey{ID: "k", Public: command.PublicKey{4}})
	if k := m.AccessKey("k"); len(k.Halves) != 1 || k.Halves[0].Public[0] != 4 {
		t.Errorf("%+v", k.Halves)
	}
}
