//go:build e2e

package read_test

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/machinetest"
)

// BenchmarkRunsOfAUser reads the first page of a user's runs, which are spread among those of others.
func BenchmarkRunsOfAUser(b *testing.B) {
	for _, runs := range []int{10_000, 100_000} {
		dir := b.TempDir()
		m := machinetest.Open(b, dir)
		for n := range runs {
			user := fmt.Sprint("other-", n%997)
			switch {
			case n%(runs/50) == 1:
				user = "50"
			case n%(runs/500) == 0:
				user = "500"
			}
			started := fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"acme:%s/%d"}`, user, n)
			m.Must(b, machinetest.Append(b, event.RunID(fmt.Sprint("acme:r", n)), started, machinetest.Finished))
		}
		m.FlushNow(b)
		for indexThreads(b, m, 1000) {
		}
		m.Close(b) // so both states are in tables
		m = machinetest.Open(b, dir)
		for _, copied := range []int{50, 500} {
			b.Run(fmt.Sprintf("own=%d/all=%d", copied, runs), func(b *testing.B) {
				for b.Loop() {
					page, _, err := m.Runs(b.Context(), event.RunQuery{GrantedPrefix: fmt.Sprintf("acme:%d/", copied)})
					if err != nil || len(page) != min(copied, event.DefaultRunLimit) {
						b.Fatal(len(page), err)
					}
				}
			})
		}
		m.Close(b)
	}
}
