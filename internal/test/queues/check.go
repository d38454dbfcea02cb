package queues

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/test/await"
)

// Check stops the users, lets the hosts finish all runs, and checks the laws. Call it after the last fault. patience is how
// long the runs may still take. Check returns a line about what has happened.
func (p *Play) Check(patience time.Duration) string {
	p.t.Helper()
	p.stopUsers()
	m := &model{p: p, runs: map[event.RunID]*run{}, counts: map[string]int{}}
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	changes := p.changesUntilAllEnd(ctx)
	p.stopHosts()
	for _, c := range changes {
		m.apply(c)
	}
	for _, id := range p.acked {
		if r := m.runs[id]; r == nil {
			p.t.Errorf("%s was acknowledged, and has no change", id)
		} else if !r.ended {
			r.fail(m, "has not ended %v after the last fault", patience)
		}
	}
	m.checkGrants()
	for _, r := range m.runs {
		m.checkWriters(r)
	}
	if m.counts["completed"] == 0 {
		p.t.Error("no host has completed a run")
	}
	return fmt.Sprint(m.counts)
}

// changesUntilAllEnd returns the changes of the play's runs, until all acknowledged runs have ended or ctx ends.
func (p *Play) changesUntilAllEnd(ctx context.Context) (changes []client.PlacedChange) {
	open, next := map[event.RunID]bool{}, event.Offset(0)
	for _, id := range p.acked {
		open[id] = true
	}
	for len(open) > 0 && sleep.For(ctx, lease/10) == nil { // a node can still be away
		for c, err := range p.client.Changes(ctx, client.ChangesFrom{Offset: next}) {
			if err != nil {
				break
			}
			if next = c.Offset + 1; strings.HasPrefix(string(c.RunID), runPrefix) {
				changes = append(changes, c)
			}
			if c.Change.Change == event.ChangeEnded {
				delete(open, c.RunID)
			}
			if len(open) == 0 {
				break
			}
		}
	}
	return changes
}

// checkGrants compares the responses that the hosts got with the changes.
func (m *model) checkGrants() {
	keys := map[string]string{} // by run and epoch
	for _, g := range m.p.grants {
		r := m.runs[g.run]
		if r == nil || !r.ended {
			continue // its changes were not all read
		}
		lease := fmt.Sprint(g.run, "@", g.epoch)
		if other, ok := keys[lease]; ok && other != g.claim.IdempotencyKey || r.holders[g.epoch] != g.claim.Holder {
			r.fail(m, "has two hosts: the request %s also got epoch %d", g.claim.IdempotencyKey, g.epoch)
		}
		keys[lease] = g.claim.IdempotencyKey
		if r.Agent != g.claim.Agent || !strings.HasPrefix(string(r.ThreadID), g.claim.Prefix) {
			r.fail(m, "was given to %s, which claims agent %q under %q", g.claim.Holder, g.claim.Agent, g.claim.Prefix)
		}
		if g.dropped && !r.cancelled && !slices.Contains(r.expired, g.epoch) {
			r.fail(m, "is missing in the repetition of the claim %s", g.claim.IdempotencyKey)
		}
	}
}

// checkWriters checks that each event is from the holder of its epoch, and that no host writes after the next host.
func (m *model) checkWriters(r *run) {
	if !r.ended || len(r.holders) == 0 {
		return
	}
	var records []event.Record
	await.NoError(m.p.t, fmt.Sprint("read ", r.RunID), func() error {
		page, err := m.p.client.Events(m.p.t.Context(), r.RunID, client.EventsQuery{Limit: 1000, Linearizable: true})
		records = page.Records
		return err
	})
	var last event.Epoch
	for _, record := range records {
		writer := gjson.GetBytes(record.Raw, "value")
		if record.Epoch < last || writer.Exists() && writer.Str != string(r.holders[record.Epoch]) {
			r.fail(m, "has two hosts: after epoch %d, epoch %d has written %s", last, record.Epoch, record.Raw)
		}
		last = record.Epoch
	}
}
