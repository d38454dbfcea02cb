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

// fetchWithRetry gets a healthy copy of the state for a node whose data are damaged. In each round, it asks the other nodes one
// after the other, until one has a suitable state. It returns [errFalseAlarm] if the node's own data prove to be intact.
func (r *repair) fetchWithRetry(ctx context.Context, addrs []raft.ServerAddress) error {
	fetcher := stateFetcher{nodeID: r.cfg.NodeID, sources: r.cfg.Lenders, snapshots: r.intactData.snapshots, awaitSpace: r.cfg.AwaitSpace, log: r.log}
	pause := firstRepairPause
	for round := 1; ; round++ {
		// need is the lowest log index that the new state must include. The last argument says that the log is lost, too.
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
