package command

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func someGrants() []event.Grant {
	return []event.Grant{
		{May: []event.Verb{event.MayRead, event.MayWrite, event.MayCreate, event.MayDelete}, Prefix: new("acme:")}, {May: []event.Verb{event.MayRead}, Prefix: new("")},
		{May: []event.Verb{event.MayRead}, Thread: "acme:42"}, {May: []event.Verb{event.MayRead, event.MayWrite}, Run: "acme:job-1", Epoch: new(event.Epoch(3))},
		{May: []event.Verb{event.MayWrite}, Stream: "acme:s/1"}, {May: []event.Verb{event.MayKeys, event.MayObserve, event.MayBackup, event.MayOperate}},
	}
}

func fixingGrants() []event.Grant {
	runs := event.FixedRuns{Agent: new(event.AgentName("support")), OnBusy: "enqueue", Limit: &event.Limit{Key: "user-7", Max: 2}, Metadata: []byte(`{"plan":"free"}`)}
	return []event.Grant{
		{May: []event.Verb{event.MayCreate}, Thread: "acme:42", Runs: &runs}, {May: []event.Verb{event.MayRead}, Prefix: new("")},
		{May: []event.Verb{event.MayCreate}, Prefix: new("acme:"), Runs: &event.FixedRuns{Agent: new(event.AgentName(""))}}, {May: []event.Verb{event.MayCreate}, Thread: "t", Runs: &event.FixedRuns{}},
	}
}

func genAccessCommand(t *rapid.T) Command {
	at := event.Time(rapid.Int64().Draw(t, "time"))
	return rapid.SampledFrom([]Command{
		&CreateKey{ID: "k", Name: "n", Grants: someGrants(), Creator: "c", Public: PublicKey{1}, ExpiresAt: &at}, &CreateKey{ID: "k", Grants: []event.Grant{}},
		&CreateKey{ID: "k", Grants: fixingGrants()}, RotateKey{"k", PublicKey{2}, at}, RevokeKey{"k"}, ForgetKeys{}, &OwnedSubscribe{Subscribe{ID: "s", Config: subscriptionConfig()}, "k"},
	}).Draw(t, "access command")
}

func goldenAccessCommands() map[string]Command {
	return map[string]Command{
		"create_key":        &CreateKey{ID: "0123456789abcdef", Name: "acme-backend", Grants: someGrants(), Creator: "fedcba9876543210", Public: PublicKey{1, 2}, ExpiresAt: new(event.Time(1_700_000_000_000))},
		"create_fixing_key": &CreateKey{ID: "0123456789abcdef", Grants: fixingGrants(), Public: PublicKey{1, 2}},
		"rotate_key":        RotateKey{"0123456789abcdef", PublicKey{3}, 1_700_000_000_000},
		"revoke_key":        RevokeKey{"0123456789abcdef"},
		"forget_keys":       ForgetKeys{},
		"owned_subscribe":   &OwnedSubscribe{Subscribe{ID: "s1", Config: subscriptionConfig(), Base: "https://h", Keys: SigningKeys{Seed: [32]byte{1}}, Key: event.IdempotencyKey{3}}, "0123456789abcdef"},
	}
}

func TestGrants(t *testing.T) {
	t.Parallel()
	raw, err := json.Marshal(someGrants())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := event.ParseGrants(raw); err != nil || !reflect.DeepEqual(got, someGrants()) {
		t.Errorf("%s is read as %+v, %v", raw, got, err)
	}
	if got, err := DecodeGrants(AppendGrants(nil, someGrants())); err != nil || !reflect.DeepEqual(got, someGrants()) {
		t.Errorf("%+v, %v", got, err)
	}
	one := `{"may":["observe"]}`
	for _, bad := range []string{
		``, `null`, `[]`, `{}`, `[null]`, `[{}]`, `[` + one + `] x`, `[` + strings.Repeat(one+",", event.MaxGrants) + one + `]`,
		`[{"may":[],"prefix":"a:"}]`, `[{"may":["read"]}]`, `[{"may":["READ"],"prefix":"a:"}]`, `[{"may":["read","read"],"prefix":"a:"}]`,
		`[{"may":["read"],"prefix":"acme"}]`, `[{"may":["read"],"prefix":"a:","run":"r"}]`, `[{"may":["observe"],"prefix":""}]`, `[{"may":["observe","read"],"prefix":""}]`,
		`[{"may":["write"],"thread":"t","epoch":1}]`, `[{"may":["write"],"run":"r","epoch":0}]`, `[{"may":["write"],"run":"r","epoch":-1}]`, `[{"may":["write"],"run":"r","epoc":1}]`,
		`[{"may":["read"],"run":"a\u0000"}]`, `[{"may":["read"],"prefix":"a\n:"}]`, `[{"may":"read","run":"r"}]`,
	} {
		if got, err := event.ParseGrants([]byte(bad)); err == nil {
			t.Errorf("%s: %+v", bad, got)
		}
	}
}
