package event

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func fixingGrants() []Grant {
	runs := FixedRuns{Agent: ptr(AgentName("support")), OnBusy: "enqueue", Limit: &Limit{Key: "user-7", Max: 2}, Metadata: []byte(`{"plan":"free"}`)}
	return []Grant{
		{May: []Verb{MayCreate}, Thread: "acme:42", Runs: &runs}, {May: []Verb{MayRead}, Prefix: ptr("")},
		{May: []Verb{MayCreate}, Prefix: ptr("acme:"), Runs: &FixedRuns{Agent: ptr(AgentName(""))}}, {May: []Verb{MayCreate}, Thread: "t", Runs: &FixedRuns{}},
	}
}

func TestAccessKey(t *testing.T) {
	t.Parallel()
	k := NewAccessKey()
	text := k.Text()
	if len(text) != 64 || !CheckKeyID(string(k.ID)) {
		t.Errorf("a key of %d characters with the id %s", len(text), k.ID)
	}
	got, err := ParseAccessKey(text)
	if err != nil || !reflect.DeepEqual(got, k) || got.Public() != k.Public() {
		t.Errorf("the key is read differently: %v", err)
	}
	for _, printed := range []string{fmt.Sprint(k), fmt.Sprintf("%v %+v %#v %s", k, &k, k, k)} {
		if strings.Contains(printed, text[21:]) || strings.Contains(printed, "Private") {
			t.Errorf("%q has the secret", printed)
		}
	}
	// The last character of a secret has two bits that nobody uses: another text must not be the same key.
	last := strings.IndexByte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_", text[63])
	for _, bad := range []string{
		"", "rlk_", text[:63], text + "A", text[1:], strings.ToUpper(text[:20]) + text[20:], text[:20] + text[21:], text[:63] + "\n", " " + text,
		text[:63] + string("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"[last^1]),
	} {
		if _, err := ParseAccessKey(bad); err == nil || strings.Contains(err.Error(), text[21:]) {
			t.Errorf("%d characters: %v", len(bad), err)
		}
	}
}

func TestGrantsWithRuns(t *testing.T) {
	t.Parallel()
	raw, err := json.Marshal(fixingGrants())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ParseGrants(raw); err != nil || !reflect.DeepEqual(got, fixingGrants()) {
		t.Errorf("%s is read as %+v, %v", raw, got, err)
	}
	const create = `"may":["create"],"thread":"t","runs":`
	for grant, reason := range map[string]string{
		`"may":["read"],"thread":"t","runs":{}`: "needs create", `"may":["create"],"run":"r","runs":{}`: "needs create", `"may":["keys"],"runs":{}`: "needs create",
		create + `null`: "runs without a value", create + `{"agent":null}`: "runs.agent without", create + `{"onBusy":""}`: "runs.onBusy without",
		create + `{"startAt":1}`: `field "startAt"`, create + `{"limit":{"key":"k","max":1,"min":1}}`: `field "min"`, create + `{"agent":7}`: "wrong type in runs.agent",
		create + `{"agent":".."}`: "runs.agent", create + `{"onBusy":"queue"}`: "runs.onBusy", create + `{"limit":{"key":"k"}}`: "runs.limit.max",
		create + `{"limit":{"max":1}}`: "runs.limit.key", create + `{"metadata":[]}`: "runs.metadata",
		create + `{"metadata":{"a":"` + strings.Repeat("x", MaxFixedMetadataBytes) + `"}}`: "runs.metadata",
	} {
		if _, err := ParseGrants([]byte("[{" + grant + "}]")); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%.80s: %v, want %q", grant, err, reason)
		}
	}
}

// Errors about grants name the word that is wrong, or what is possible.
func TestMisspelledGrants(t *testing.T) {
	t.Parallel()
	for bad, want := range map[string]string{
		`[{"may":["read"],"threadId":"t"}]`: `unknown field "threadId"`,
		`[{"may":["reed"],"thread":"t"}]`:   "the verbs are read,write,",
	} {
		if _, err := ParseGrants([]byte(bad)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestTenant(t *testing.T) {
	t.Parallel()
	for id, want := range map[RunID]string{"acme:job": "acme:", "acme:a:b": "acme:", "job": "", ":x": ":", "": "", "a/b:c": "a/b:"} {
		if got := Tenant(id); got != want {
			t.Errorf("%s: %q", id, got)
		}
	}
}
