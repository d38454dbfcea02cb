//go:build e2e

package apitest_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/tier"
)

const jobs = "/v1/stream/__ds/subscriptions/acme:jobs"

// wake is the response to a claim.
type wake struct {
	Token      string
	WakeID     string `json:"wake_id"`
	Generation int
}

// claim creates the subscription anew, gives it a message, and claims its wake.
func (s *secure) claim(credential string) (w wake) {
	s.Helper()
	s.must("DELETE", jobs, "")
	s.must("PUT", "/v1/stream/acme:in", "", "Content-Type", "application/json")
	s.must("PUT", jobs, `{"type":"pull-wake","streams":["acme:in"],"wake_stream":"acme:wake","lease_ttl_ms":600000}`)
	s.must("POST", "/v1/stream/acme:in", "1", "Content-Type", "application/json")
	a := s.do(credential, "POST", jobs+"/claim", `{"worker":"w"}`)
	if err := json.Unmarshal([]byte(a.body), &w); err != nil || a.status != 200 {
		s.Fatal(a, err)
	}
	return w
}

// ack renews a wake. The scheme of Authorization ignores case.
func (s *secure) ack(w wake) secureResponse {
	s.Helper()
	return s.do("", "POST", jobs+"/ack", fmt.Sprintf(`{"wake_id":%q,"generation":%d}`, w.WakeID, w.Generation), "Authorization", "bearer "+w.Token)
}

// The token of a wake ends with the credential that claimed the wake, on every node.
func TestWakeTokenEndsWithItsCredential(t *testing.T) {
	tier.Large(t)
	secured(t, func(s *secure) {
		check := func(what, credential, code string, end func()) {
			s.Helper()
			w := s.claim(credential)
			if a := s.ack(w); a.status != 200 {
				s.Errorf("before %s: %d %s", what, a.status, a.body)
			}
			end()
			for s.node = range 3 {
				if a := s.ack(w); (a.status == 200) != (code == "") || !strings.Contains(a.body, code) {
					s.Errorf("after %s: %d %s, want %q", what, a.status, a.body, code)
				}
			}
		}
		create := func(creator, body string) (id, key string) {
			var k struct{ ID, Key string }
			if a := s.do(creator, "POST", "/v1/keys", body); json.Unmarshal([]byte(a.body), &k) != nil || a.status != 201 {
				s.Fatal(a)
			}
			return k.ID, k.Key
		}
		minute := func() { time.Sleep(time.Minute) }
		var id, key string
		revoke := func() { s.must("DELETE", "/v1/keys/"+id, "") }
		rotate := func(body string) func() {
			return func() { s.must("POST", "/v1/keys/"+id+"/rotate", body) }
		}

		check("a minute with the root key", s.root.Text(), "", minute)
		id, key = s.key(tenantGrants)
		check("the end of the ticket", s.ticket(key, tenantGrants, 30*time.Second), "TOKEN_EXPIRED", minute)
		check("a rotation with time left", key, "", rotate(`{"graceMs":30000}`))
		check("the end of that time", key, "TOKEN_EXPIRED", minute)
		id, key = s.key(tenantGrants)
		check("a rotation at once", key, "TOKEN_INVALID", rotate(`{"graceMs":0}`))
		id, key = s.key(tenantGrants)
		check("the revocation of the key", key, "TOKEN_INVALID", revoke)
		id, key = s.key(tenantGrants)
		check("the revocation of the ticket's key", s.ticket(key, tenantGrants, time.Hour), "TOKEN_INVALID", revoke)
		id, key = s.key(`[{"may":["keys"]},{"may":["write"],"prefix":"acme:"}]`)
		_, key = create(key, `{"grants":[{"may":["write"],"prefix":"acme:"}]}`)
		check("the revocation of the key's creator", key, "TOKEN_INVALID", revoke)
		_, key = create(s.root.Text(), `{"grants":`+tenantGrants+`,"expiresInMs":30000}`)
		check("the end of the key", key, "TOKEN_EXPIRED", minute)
	})
}

// A token does not work for a new subscription with the same id, although its wake has the same generation.
func TestWakeTokenEndsWithItsSubscription(t *testing.T) {
	secured(t, func(s *secure) {
		old, w := s.claim(s.root.Text()), s.claim(s.root.Text())
		w.Token = old.Token
		if a := s.ack(w); w.Generation != old.Generation || !strings.Contains(a.body, "FENCED") {
			s.Errorf("generations %d and %d: %d %s", old.Generation, w.Generation, a.status, a.body)
		}
	})
}
