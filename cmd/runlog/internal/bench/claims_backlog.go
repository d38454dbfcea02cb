package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/load"
)

// This file creates the backlog for `runlog bench claims` and `runlog bench queue`: many runs that have hosts, or that wait.

// benchInput is the input of the runs of claimsCmd.
const benchInput = `{"messages":[{"id":"question","role":"user","content":"Where is my order?"}]}`

// backlog are the runs beside which claims are measured.
type backlog struct {
	name   string
	count  int
	fields func(i int) string // the JSON fields of the request that creates run i
}

func (o backlog) create(ctx context.Context, leader string) error {
	creation := func(fields string) []byte {
		return load.Request("POST", leader, "/v1/runs", jsonHeader, fmt.Appendf(nil, `{"input":%s,"takeoverMs":86400000,%s}`, benchInput, fields))
	}
	if o.count == 0 {
		return nil
	}
	if err := fillLimit(leader, creation(`"runId":"placed","agent":"placed",`+fullLimit)); err != nil {
		return err
	}
	return (&growth{leader: leader}).create(ctx, o.count, func(i int) []byte { return creation(o.fields(i)) })
}

// fullLimit is a concurrency limit whose only slot is taken.
const fullLimit = `"limit":{"key":"full","max":1}`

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

func hostedRun(i int) string { return fmt.Sprintf(`"holder":"other-%d","leaseMs":600000`, i%100) }

// waitingRun gives each reason to wait to a quarter of the runs. A thread with a queue has ten runs, and its first one waits
// for a host.
func waitingRun(i int) string {
	switch i % 4 {
	case 0:
		return fmt.Sprintf(`"startAt":%d`, time.Now().Add(24*time.Hour).UnixMilli())
	case 1:
		return fullLimit
	case 2:
		return fmt.Sprintf(`"threadId":"queue-%d","onBusy":"enqueue","agent":"other"`, i/40)
	}
	return `"agent":"other"`
}
