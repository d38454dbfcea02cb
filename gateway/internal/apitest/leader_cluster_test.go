//go:build e2e

package apitest_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// advertised returns the address that node i of a test cluster advertises.
func advertised(i int) string { return fmt.Sprintf("n%d.http", i+1) }

// spy is a transport that remembers where its requests go, and may not reach one node.
type spy struct {
	next http.RoundTripper

	mu          sync.Mutex
	hosts       []string
	unreachable string
}

func (s *spy) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	s.hosts = append(s.hosts, strings.TrimSpace(r.URL.Host+" "+r.URL.Query().Get("consistency")))
	blocked := r.URL.Host == s.unreachable
	s.mu.Unlock()
	if blocked {
		return nil, os.ErrDeadlineExceeded
	}
	return s.next.RoundTrip(r)
}

// take returns the hosts of the requests since its last call, each with the consistency that it has asked for.
func (s *spy) take() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	hosts := strings.Join(s.hosts, " ")
	s.hosts = nil
	return hosts
}

func TestOnlyDirectClientsLearnTheLeader(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, follower := c.Leader(), c.Follower()
		c.Settle()
		for _, test := range []struct {
			node       int
			host, want string
		}{
			{follower, advertised(follower), advertised(leader)},
			{follower, "runlog.example.com", ""},
			{leader, advertised(leader), ""},
		} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.URLs()[test.node]+"/v1/runs", strings.NewReader("{}"))
			if err != nil {
				t.Fatal(err)
			}
			req.Host = test.host
			resp, err := c.HTTP.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := resp.Header.Get("Runlog-Leader"); resp.StatusCode != http.StatusCreated || got != test.want {
				t.Errorf("%s: status %d with the leader %q, want %q", test.host, resp.StatusCode, got, test.want)
			}
		}
	})
}

func TestClientPrefersTheLeader(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, follower := advertised(c.Leader()), advertised(c.Follower())
		c.Settle()
		requests := &spy{next: c.Transport()}
		cl := c.Client(client.Config{Servers: []string{"http://" + follower, "http://" + leader}, HTTPClient: &http.Client{Transport: requests}})
		create := func(id event.RunID, wantHosts ...string) {
			t.Helper()
			if _, err := cl.CreateRun(t.Context(), client.NewRun{RunID: id}); err != nil {
				t.Fatal(err)
			}
			if got, want := requests.take(), strings.Join(wantHosts, " "); got != want {
				t.Fatalf("run %s was sent to %s, want %s", id, got, want)
			}
		}
		create("a", follower, follower) // the first request reads the level
		create("b", leader)

		for _, err := range cl.Tail(t.Context(), "b", 0) {
			if got := requests.take(); err != nil || got != follower+" linearizable" {
				t.Fatalf("the tail went to %s, error %v", got, err)
			}
			break
		}
		create("c", leader)

		requests.unreachable = leader
		create("d", leader, follower)
		create("e", follower)
		requests.unreachable = ""
		time.Sleep(11 * time.Minute)
		create("f", follower)
		create("g", leader)
	})
}
