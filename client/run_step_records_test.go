package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/runlog/runlog/client"
)

func TestStepRecordsReadsPastAnEmptyPage(t *testing.T) {
	t.Parallel()
	pages := map[string]string{
		"0": `{"records":[{"offset":1,"epoch":2,"event":{"n":1}}],"next":4,"tail":9}`,
		"4": `{"records":[],"next":7,"tail":9}`,
		"7": `{"records":[{"offset":8,"epoch":3,"event":{"n":2}}],"next":9,"tail":9}`,
	}
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, pages[r.URL.Query().Get("from")]) }))
	got, err := c.StepRecords(t.Context(), "r", client.Read{})
	if err != nil || len(got) != 2 || got[0].Epoch != 2 || got[1].Offset != 8 || string(got[1].Raw) != `{"n":2}` {
		t.Errorf("the step records are %+v, %v", got, err)
	}
}

func TestStepRecordsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	for code, status := range map[string]int{"upgrade_pending": 503, "not_found": 404} {
		c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"type":"urn:runlog:problem:%s","code":%[1]q}`, code)
		}))
		if _, err := c.StepRecords(t.Context(), "r", client.Read{}); !errors.Is(err, client.ErrUpgradePending) {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestStepRecordsWithEarlier(t *testing.T) {
	t.Parallel()
	for member, want := range map[string]int{``: -1, `,"earlier":[]`: 0, `,"earlier":[{"runId":"b","name":"s#1"}]`: 1} {
		c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("earlier") == "true" {
				fmt.Fprintf(w, `{"records":[],"next":4,"tail":9%s}`, member)
			} else {
				fmt.Fprint(w, `{"records":[{"offset":8,"event":{}}],"next":9,"tail":9}`)
			}
		}))
		records, earlier, err := c.StepRecordsWithEarlier(t.Context(), "r", client.Read{})
		if err != nil || len(records) != 1 || len(earlier) != max(0, want) || (earlier == nil) != (want < 0) {
			t.Errorf("with %s: %+v, %+v, %v", member, records, earlier, err)
		}
	}
}
