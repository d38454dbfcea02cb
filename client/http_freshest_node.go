package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// This file finds the node with the freshest state, by the nodes' /readyz.

const (
	// headStart is how long PreferCurrentNode asks only the first server.
	headStart = 250 * time.Millisecond
	// betterWithin is how long it waits for a better response than one that it has. A distant node needs several round trips.
	betterWithin = 750 * time.Millisecond
)

// freshness says how current the state of a node is. A higher value is better.
type freshness int

const (
	unreached     freshness = iota // it has not responded, or only with a 5xx that has no checks
	notMember                      // it is no member, or its files are closed
	behind                         // it is a member, but has no leader or lacks entries
	hiddenByProxy                  // something else has responded, such as a proxy that hides /readyz. The node may be fine
	upToDate
)

// candidate is what one server has said about itself.
type candidate struct {
	at        uint32 // the server's index in the client's list
	freshness freshness
	reason    string // why it is no member, or is behind
}

// PreferCurrentNode makes the next calls begin at a node that is in contact with the leader and has caught up. Otherwise a
// node that is cut off, or was removed, serves reads from its old state. It does not wait for an election.
//
// If it finds only outdated nodes, it chooses one of them, and the error says what that node lacks. The client stays usable. If no
// node responds, the result is nil, and the next call reports the cause. Only [Read.Linearizable] guarantees a current read.
func (c *operator) PreferCurrentNode(ctx context.Context) error {
	best := c.bestCandidate(ctx)
	c.current.Store(best.at)
	c.tails.Store(best.at)
	if best.reason != "" {
		return fmt.Errorf("%s is not ready: %s", c.all[best.at].Host, best.reason)
	}
	return nil
}

// bestCandidate returns the freshest server. It asks the other servers only if the current one is slow or not up to date.
func (c *operator) bestCandidate(ctx context.Context) candidate {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithTimeout(ctx, c.defaultAttemptTimeout) // Config.AttemptTimeout
	defer cancel()
	start, responses := c.current.Load(), make(chan candidate, len(c.all))
	check := func(n int) {
		requests.Go(func() { responses <- c.checkReadiness(ctx, c.next(start, n)) })
	}
	checkOthers := sync.OnceFunc(func() {
		for n := 1; n < len(c.all); n++ {
			check(n)
		}
	})
	check(0)
	best, slow := candidate{at: start}, time.After(headStart)
	// enough is nil, and so never fires, until there is a usable response.
	var enough <-chan time.Time
	// The other servers are asked after the loop's first pass: when headStart is over, or the current server is not up to date.
	for left := len(c.all); left > 0; checkOthers() {
		select {
		case <-slow:
		case <-enough:
			return best
		case got := <-responses:
			left--
			if got.freshness == upToDate {
				return got
			}
			if got.freshness > best.freshness {
				best, enough = got, time.After(betterWithin)
			}
		}
	}
	return best
}

// readinessCheck is one condition in the response of /readyz. Only a credential that may observe gets the detail.
type readinessCheck struct {
	Name, Detail string
	OK           bool
}

func (c *operator) checkReadiness(ctx context.Context, at uint32) candidate {
	req, err := c.request(ctx, at, &call{method: http.MethodGet, path: "/readyz"})
	if err != nil {
		return candidate{at: at}
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return candidate{at: at}
	}
	defer resp.Body.Close()
	var got struct{ Checks []readinessCheck }
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxProblemBytes))
	switch {
	case err == nil && json.Unmarshal(body, &got) == nil && len(got.Checks) > 0:
		return candidateOf(at, got.Checks)
	case err == nil && resp.StatusCode < http.StatusInternalServerError:
		return candidate{at: at, freshness: hiddenByProxy}
	}
	return candidate{at: at}
}

// candidateOf ranks a server by the checks of its /readyz.
func candidateOf(at uint32, checks []readinessCheck) candidate {
	rank := notMember
	var reasons []string
	for _, check := range checks {
		if check.OK && check.Name == "member" {
			rank = behind
		}
		if !check.OK {
			reasons = append(reasons, cmp.Or(check.Detail, "its check "+check.Name+" fails"))
		}
	}
	if len(reasons) == 0 {
		rank = upToDate
	}
	return candidate{at, rank, strings.Join(reasons, "; ")}
}
