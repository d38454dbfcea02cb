package proptest

import (
	"context"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/queues"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestClaimsKeepTheirLaws creates, claims and cancels runs at random, while hosts die and the leader changes. Three complete
// nodes run in virtual time. Package queues has the laws.
func TestClaimsKeepTheirLaws(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, seed := range seeds(1, 60) {
		schedule(t, seed, claimSchedule)
	}
}

func claimSchedule(t *testing.T, seed uint64) {
	rnd, w := rand.New(rand.NewPCG(seed, 17)), newWeather()
	w.c = testcluster.Start(t, testcluster.ShortLog, testcluster.Log(w.adjust))
	config := client.Config{Servers: w.c.URLs(), HTTPClient: &http.Client{Transport: w.c.Transport()}}
	play := queues.Start(t, config, seed, 700*time.Millisecond)

	// Each schedule loses a leader, because the claims and the ready runs are only in its memory.
	time.Sleep(time.Duration(2000+rnd.IntN(10_000)) * time.Millisecond)
	w.c.Restart(w.c.Leader())
	ctx, stop := context.WithTimeout(t.Context(), 8*time.Second)
	defer stop()
	w.blow(ctx, rnd)

	t.Log(play.Check(5 * time.Minute))
	w.c.RequireSameState()
}
