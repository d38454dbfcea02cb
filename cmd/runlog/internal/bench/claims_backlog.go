package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/load"
)

// This file creates the backlog for `runlog bench claims` and `runlog bench queue`: many runs that have hosts, or that wait.

// benchInput is the input of the runs that the benchmarks of claims, queues and schedules create.
const benchInput = `{"messages":[{"id":"question","role":"user","content":"Where is my order?"}]}`

// backlog describes the runs that exist in the background while claims are measured.
type backlog struct {
	name   string
	count  int
	fields func(i int) string // the JSON fields of the request that creates run i
}

// create creates the runs on the leader. Each one may be without a host for a day (takeoverMs), so the cluster ends none of them
// during the measurement.
func (b backlog) create(ctx context.Context, leader string) error {
	creation := func(fields string) []byte {
		return load.Request("POST", leader, "/v1/runs", jsonHeader, fmt.Appendf(nil, `{"input":%s,"takeoverMs":86400000,%s}`, benchInput, fields))
	}
	if b.count == 0 {
		return nil
	}
	// An extra run, with the id "placed", takes the only slot of fullLimit. So the backlog's runs with that limit must wait.
	if err := fillLimit(leader, creation(`"runId":"placed","agent":"placed",`+fullLimit)); err != nil {
		return err
	}
	// growth belongs to another benchmark. Here it only spreads the requests over many connections.
	return (&growth{leader: leader}).create(ctx, b.count, func(i int) []byte { return creation(b.fields(i)) })
}

// fullLimit is a concurrency limit whose only slot is taken.
const fullLimit = `"limit":{"key":"full","max":1}`

// fillLimit creates the run "placed" with the request creation, and acquires its lease for ten minutes.
func fillLimit(leader string, creation []byte) error {
	conn, err := load.Dial(leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Do(creation); err != nil {
		return err
	}
	return conn.Do(load.Request("POST", leader, "/v1/runs/placed/lease", jsonHeader, []byte(`{"holder":"other","agent":"placed","leaseMs":600000}`)))
}

// hostedRun returns the fields of run i of a backlog in which each run has a lease, held by one of 100 hosts.
func hostedRun(i int) string { return fmt.Sprintf(`"holder":"other-%d","leaseMs":600000`, i%100) }

// waitingRun returns the fields of run i of a backlog in which all runs wait. A quarter each waits for its start time, for a
// full limit, in the queue of its thread, and for a host of another agent.
func waitingRun(i int) string {
	switch i % 4 {
	case 0:
		return fmt.Sprintf(`"startAt":%d`, time.Now().Add(24*time.Hour).UnixMilli())
	case 1:
		return fullLimit
	case 2: // every fourth run comes here, so i/40 gives a thread ten runs. The first of them waits for a host
		return fmt.Sprintf(`"threadId":"queue-%d","onBusy":"enqueue","agent":"other"`, i/40)
	}
	return `"agent":"other"`
}
