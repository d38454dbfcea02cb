package client_test

import (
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

func TestPastStepsComeWithTheFirstPage(t *testing.T) {
	t.Parallel()
	for member, want := range map[string]int{`,"earlier":[]`: 0, `,"earlier":[{"runId":"b","name":"s#1"}]`: 1} {
		c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("earlier") == "true" {
				fmt.Fprintf(w, `{"records":[],"next":4,"tail":9%s}`, member)
			} else {
				fmt.Fprint(w, `{"records":[{"offset":8,"event":{}}],"next":9,"tail":9}`)
			}
		}))
		past, err := c.PastSteps(t.Context(), "r", client.Read{})
		if err != nil || len(past.Records) != 1 || len(past.Earlier) != want {
			t.Errorf("with %s: %+v, %v", member, past, err)
		}
	}
}
