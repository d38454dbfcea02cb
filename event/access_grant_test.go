package event

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func fixingGrants() []Grant {
	runs := FixedRuns{Agent: new(AgentName("support")), OnBusy: "enqueue", Limit: &Limit{Key: "user-7", Max: 2}, Metadata: []byte(`{"plan":"free"}`)}
	return []Grant{
		{May: []Verb{MayCreate}, Thread: "acme:42", Runs: &runs}, {May: []Verb{MayRead}, Prefix: new("")},
		{May: []Verb{MayCreate}, Prefix: new("acme:"), Runs: &FixedRuns{Agent: new(AgentName(""))}}, {May: []Verb{MayCreate}, Thread: "t", Runs: &FixedRuns{}},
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
