//go:build e2e

package apitest_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
)

// talk writes an ended run with one user message, one call and one model. All of them contain the run's id.
func (s *secure) talk(run, thread string) {
	s.Helper()
	s.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":%[1]q,"threadId":%[2]q,"input":{"messages":[{"id":"q","role":"user","content":"word of %[1]s"}]}}`, run, thread))
	s.must("POST", "/v1/runs/"+run+"/events", fmt.Sprintf(`[{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":%[1]q,"delta":"{}"},`+
		`{"type":"RUN_FINISHED","usage":[{"model":%[1]q,"inputTokens":1}]}]`, run))
}

// findAll returns the runs that a caller finds with one hit on each page, and the responses to its other requests too.
func (s *secure) findAll(credential string) (runs, responses string) {
	s.Helper()
	var found []string
	for cursor, more := "", true; more; more = cursor != "" {
		a := s.do(credential, "GET", "/v1/search?q=word&limit=1&consistency=linearizable&cursor="+cursor, "")
		var page event.SearchPage
		if err := json.Unmarshal([]byte(a.body), &page); err != nil || a.status != 200 || int(page.ScannedRuns) != len(page.Hits) {
			s.Fatalf("%d %s", a.status, a.body)
		}
		for _, hit := range page.Hits {
			found = append(found, string(hit.RunID))
		}
		cursor, responses = page.Cursor, responses+a.body
	}
	for _, path := range []string{
		"/v1/search?q=nothing", "/v1/search?q=word&prefix=globex:", "/v1/search?q=word&threadId=globex:t", "/v1/search?q=word&tool=globex:0",
		"/v1/search?q=word&cursor=9999999999999-0-0", "/v1/stats?since=0", "/v1/stats?since=0&threadId=globex:t",
		"/v1/runs?summary=true", "/v1/threads?summary=true",
	} {
		responses += s.do(credential, "GET", path, "").body
	}
	return strings.Join(found, " "), responses
}

// A caller finds the runs that it may read. No byte of its responses changes when other runs come and go.
func TestFindingShowsOnlyWhatTheCallerMayRead(t *testing.T) {
	secured(t, func(s *secure) {
		s.talk("globex:0", "globex:t")
		s.talk("acme:1", "acme:t")
		s.talk("globex:1", "globex:t")
		s.talk("acme:2", "acme:t")
		s.talk("acme:3", "acme:u")
		s.talk("initech:1", "initech:t")
		_, acme := s.key(`[{"may":["read"],"prefix":"acme:"}]`)
		_, two := s.key(`[{"may":["read"],"prefix":"acme:"},{"may":["read"],"prefix":"initech:"},{"may":["read"],"thread":"acme:u"}]`)
		_, thread := s.key(`[{"may":["read"],"thread":"acme:t"}]`)
		callers := []struct{ credential, want, responses string }{
			{credential: acme, want: "acme:3 acme:2 acme:1"},
			{credential: two, want: "initech:1 acme:3 acme:2 acme:1"},
			{credential: s.ticket(acme, `[{"may":["read"],"thread":"acme:t"}]`, time.Hour), want: "acme:2 acme:1"},
			{credential: s.ticket(acme, `[{"may":["read"],"run":"acme:2"},{"may":["read"],"run":"globex:0"}]`, time.Hour), want: "acme:2"},
			{credential: s.ticket(acme, `[{"may":["read"],"prefix":""},{"may":["read"],"thread":"globex:t"}]`, time.Hour), want: "acme:3 acme:2 acme:1"},
			{credential: s.ticket(thread, `[{"may":["read"],"run":"acme:1"},{"may":["read"],"run":"acme:3"}]`, time.Hour), want: "acme:1"},
			{credential: s.ticket(s.root.Text(), `[{"may":["read"],"prefix":"nobody:"}]`, time.Hour)},
		}
		for i := range callers {
			c := &callers[i]
			var got string
			if got, c.responses = s.findAll(c.credential); got != c.want || strings.Contains(c.responses, "globex") {
				s.Errorf("caller %d finds %q, want %q: %s", i, got, c.want, c.responses)
			}
		}
		s.must("DELETE", "/v1/threads/globex:t", "")
		s.talk("globex:2", "globex:t")
		for i, c := range callers {
			if _, responses := s.findAll(c.credential); responses != c.responses {
				s.Errorf("caller %d sees a change:\n%s\n%s", i, c.responses, responses)
			}
		}
		_, observer := s.key(`[{"may":["observe"]}]`)
		for _, path := range []string{"/v1/search?q=word", "/v1/stats"} {
			if a := s.do(observer, "GET", path, ""); a.status != 403 {
				s.Errorf("%s without read: %d", path, a.status)
			}
		}
	})
}

func TestWrongSearches(t *testing.T) {
	secured(t, func(s *secure) {
		for path, want := range map[string]string{
			"/v1/search": "must contain a word", "/v1/search?q=%ff": "UTF-8", "/v1/search?q=a&limit=1001": "between 1 and 1000",
			"/v1/search?q=a&cursor=00-1": "did not come from a search", "/v1/search?q=a&minOffset=1": "is not known",
			"/v1/stats?since=yesterday": "decimal number", "/v1/stats?status=done": "must be one of", "/v1/runs?summary=1": "must be one of",
		} {
			if a := s.do(s.root.Text(), "GET", path, ""); a.status != 400 || !strings.Contains(a.body, want) {
				s.Errorf("%s: %d %s", path, a.status, a.body)
			}
		}
	})
}
