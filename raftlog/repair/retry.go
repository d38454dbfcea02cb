package repair

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/damage"
)

// The pauses between two rounds of requests to the other nodes. The pause doubles each time.
const (
	firstRepairPause = time.Second
	maxRepairPause   = 30 * time.Second
)

// roundsBeforeRecheck is the number of rounds without help after which a node checks whether its data are really damaged.
const roundsBeforeRecheck = 4

// fetchWithRetry asks one node after the other until it gets a suitable state, or returns [errFalseAlarm].
func (r *repair) fetchWithRetry(ctx context.Context, addrs []raft.ServerAddress) error {
	fetcher := stateFetcher{nodeID: r.cfg.NodeID, sources: r.cfg.Lenders, snapshots: r.intactData.snapshots, log: r.log}
	pause := firstRepairPause
	for round := 1; ; round++ {
		err := fetcher.fetchFromAny(ctx, addrs, r.intactData.need, r.damage.Part == damage.Log)
		if err == nil || isFinal(err) || ctx.Err() != nil {
			return err
		}
		// The check runs only in rounds that are a power of two, because reading the state takes long, and meanwhile no
		// other node is asked.
		if round >= roundsBeforeRecheck && round&(round-1) == 0 && r.falseAlarm(ctx) {
			return errFalseAlarm
		}
		// The damage is only suspected, because processes died while they opened the data. So stop waiting for help: Run then lets
		// the node try its own data again.
		if r.damage.Suspected && round == roundsBeforeRecheck {
			return fmt.Errorf("%w: %w", errNoHelp, err)
		}
		r.log.Warn("no other node can help yet: trying again", "in", pause, "error", err)
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
		pause = min(2*pause, maxRepairPause)
	}
}
