//go:build e2e

package apitest_test

import (
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// A confirmation covers only the leases that the host has seen, however late it arrives.
func TestConfirmationOfATakeover(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		node := c.Follower()
		claim := func(confirmed, want string) (confirmation string) {
			t.Helper()
			body := c.Must(200, node, "POST", "/v1/claims?confirmed="+confirmed, `{"holder":"h","max":9}`, "Idempotency-Key", "k")
			if got := gjson.Get(body, `{"runs":runs.#.epoch,"expired":expired.#.runId}`).Raw; got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
			return gjson.Get(body, "confirmation").Str
		}
		for _, run := range []string{"a", "b"} {
			c.Must(201, node, "POST", "/v1/runs", `{"runId":"`+run+`","takeoverMs":600000}`)
		}
		c.Must(200, node, "POST", "/v1/claims", `{"holder":"h","leaseMs":1000}`)
		c.Must(200, node, "POST", "/v1/claims", `{"holder":"other","leaseMs":15000}`)
		await.Pass(10 * time.Second)
		late := claim("none", `{"runs":[],"expired":["a"]}`)
		await.Pass(20 * time.Second)
		claim(late, `{"runs":[],"expired":["a","b"]}`)
		c.Must(200, node, "PUT", "/v1/runs/b/lease", `{}`, "Run-Epoch", "1")
		claim(claim("none", `{"runs":[],"expired":["a"]}`), `{"runs":[2]}`)
		await.Pass(20 * time.Second)
		claim("none", `{"runs":[2]}`) // the retry of a claim that has got its runs takes nothing over
	})
}
