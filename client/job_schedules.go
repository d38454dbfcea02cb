package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// schedules has the methods of [Client] for schedules. A schedule creates runs at the times of a cron expression.
type schedules struct{ *servers }

func schedulePath(id event.ScheduleID) string { return "/v1/schedules/" + url.PathEscape(string(id)) }

// PutSchedule creates or replaces a schedule, so a program can call it at each start. If the cron expression and the time
// zone are unchanged, so is the time of the next run. If paused is nil, a pause stays as it is. The credential must be a key
// with the verb write on a prefix of the id. A plan with RetainMs also needs the verb delete.
func (c *schedules) PutSchedule(ctx context.Context, id event.ScheduleID, plan event.SchedulePlan, paused *bool) (event.Schedule, error) {
	body, err := rawjson.Marshal(struct {
		event.SchedulePlan
		Paused *bool `json:"paused,omitempty"`
	}{plan, paused})
	if err != nil {
		return event.Schedule{}, fmt.Errorf("put schedule %s: %w", id, err)
	}
	return c.oneSchedule(ctx, "put", id, &call{method: http.MethodPut, body: body})
}

// Schedule reads a schedule. Refusal: [event.ErrScheduleNotFound].
func (c *schedules) Schedule(ctx context.Context, id event.ScheduleID) (event.Schedule, error) {
	return c.oneSchedule(ctx, "read", id, &call{method: http.MethodGet})
}

// DeleteSchedule removes a schedule, if it exists. Its runs stay.
func (c *schedules) DeleteSchedule(ctx context.Context, id event.ScheduleID) error {
	_, err := c.oneSchedule(ctx, "delete", id, &call{method: http.MethodDelete})
	return err
}

// oneSchedule sends r to the path of a schedule, and decodes the response if it has a body. verb is for the error's text.
func (c *schedules) oneSchedule(ctx context.Context, verb string, id event.ScheduleID, r *call) (s event.Schedule, err error) {
	r.path, r.repeatable = schedulePath(id), true
	var a *response
	if err = event.CheckID("the id", string(id)); err == nil {
		a, err = c.do(ctx, r)
	}
	if err == nil && a.status != http.StatusNoContent {
		err = decode(a, &s)
	}
	if err != nil {
		return event.Schedule{}, fmt.Errorf("%s schedule %s: %w", verb, id, err)
	}
	return s, nil
}

// Schedules lists the schedules whose id begins with prefix, in order of their ids. It requests the next page when the loop needs
// it. The sequence ends after the last schedule or with an error.
func (c *schedules) Schedules(ctx context.Context, prefix string) iter.Seq2[event.Schedule, error] {
	return func(yield func(event.Schedule, error) bool) {
		v := url.Values{}
		setText(v, "prefix", prefix)
		for {
			var page event.SchedulePage
			if err := c.get(ctx, "/v1/schedules", v, &page); err != nil {
				yield(event.Schedule{}, fmt.Errorf("list schedules: %w", err))
				return
			}
			for _, s := range page.Schedules {
				if !yield(s, nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			v.Set("cursor", page.NextCursor)
		}
	}
}
