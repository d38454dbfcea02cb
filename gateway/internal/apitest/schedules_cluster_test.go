//go:build e2e

package apitest_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// Each time gets one run, whichever node leads.
func TestScheduleAcrossElections(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		ctx, cl := t.Context(), c.Client(client.Config{})
		put, err := cl.PutSchedule(ctx, "acme:digest", event.SchedulePlan{Cron: "@every 15s", Agent: "digest", Priority: event.PriorityLow}, nil)
		if err != nil || len(put.Next) != 3 {
			t.Fatal(put, err)
		}
		for _, at := range put.Next {
			time.Sleep(time.Until(time.UnixMilli(int64(at)))) // in virtual time: the leader dies at the very moment
			c.Restart(c.Leader())
			id := put.ID.RunAt(at)
			await.Until(t, "the run exists", func() bool {
				s, err := cl.Schedule(ctx, put.ID)
				return err == nil && s.LastRunID == id
			})
			run, err := cl.Run(ctx, id, client.View{Linearizable: true})
			if err != nil || run.Agent != "digest" || run.Job != (event.Job{KeepWaiting: true, Priority: event.PriorityLow, ScheduledAt: at}) {
				t.Fatalf("%+v, %v", run, err)
			}
			if _, err := cl.Cancel(ctx, id, "", 0); err != nil {
				t.Fatal(err)
			}
		}
		var ids []event.ScheduleID
		for s, err := range cl.Schedules(ctx, "acme:") {
			if ids = append(ids, s.ID); err != nil {
				t.Fatal(err)
			}
		}
		if err := cl.DeleteSchedule(ctx, put.ID); err != nil || !slices.Equal(ids, []event.ScheduleID{put.ID}) {
			t.Fatal(ids, err)
		}
		if _, err := cl.Schedule(ctx, put.ID); !errors.Is(err, event.ErrScheduleNotFound) {
			t.Error(err)
		}
		c.RequireSameState()
	})
}
