package client

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// Held names one of a host's runs and the epoch at which the host holds it.
type Held struct {
	RunID event.RunID `json:"runId"`
	Epoch event.Epoch `json:"epoch"`
}

// Renewed is the result for one run of [Client.RenewAll].
type Renewed struct {
	RunID event.RunID `json:"runId"`
	OK    bool        `json:"ok"`
	// Code is the reason why the lease was not renewed: "fenced", "run_ended", "run_not_found" or
	// "run_deleted".
	Code            string `json:"code"`
	ExpiresInMs     int64  `json:"expiresInMs"`
	CancelRequested bool   `json:"cancelRequested"`
}

// RenewAll renews the leases of a host's runs in one request. The results have the order of held. With leaseMs
// 0 each lease keeps its own duration. If one run no longer belongs to the host, the others are still renewed.
func (c *leases) RenewAll(ctx context.Context, holder event.HolderID, leaseMs int64, held []Held) ([]Renewed, error) {
	if held == nil {
		held = []Held{} // so that the JSON has [] and not null
	}
	got, err := c.renewAll(ctx, holder, leaseMs, held, 0)
	if err != nil {
		return nil, fmt.Errorf("renew the runs of %s: %w", holder, err)
	}
	return got, nil
}

// renewAll implements RenewAll. timeout limits one attempt. 0 means Config.AttemptTimeout.
func (c *leases) renewAll(ctx context.Context, holder event.HolderID, leaseMs int64, held []Held, timeout time.Duration) ([]Renewed, error) {
	var got struct {
		Runs []Renewed `json:"runs"`
	}
	err := c.ofHolder(ctx, http.MethodPut, timeout, struct {
		Holder  event.HolderID `json:"holder"`
		LeaseMs int64          `json:"leaseMs,omitempty"`
		Runs    []Held         `json:"runs"`
	}{holder, leaseMs, held}, &got)
	return got.Runs, err
}

// ReleaseAll releases all runs that holder has leased, in one request. A host calls it before a planned stop.
// It returns the released runs. takeoverMs is as in [Client.Release].
func (c *leases) ReleaseAll(ctx context.Context, holder event.HolderID, takeoverMs *int64) ([]event.Run, error) {
	var got event.RunPage
	err := c.ofHolder(ctx, http.MethodDelete, 0, struct {
		Holder     event.HolderID `json:"holder"`
		TakeoverMs *int64         `json:"takeoverMs,omitempty"`
	}{holder, takeoverMs}, &got)
	if err != nil {
		return nil, fmt.Errorf("release the runs of %s: %w", holder, err)
	}
	return got.Runs, nil
}

// ofHolder sends a request about many leases of one holder.
func (c *leases) ofHolder(ctx context.Context, method string, timeout time.Duration, request, got any) error {
	body, err := rawjson.Marshal(request)
	if err != nil {
		return err
	}
	resp, err := c.do(ctx, &call{method: method, path: "/v1/leases", body: body, repeatable: true, timeout: timeout})
	if err != nil {
		return err
	}
	return decode(resp, got)
}
