package request

import (
	"crypto/rand"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/response"
)

// This file has what all requests about leases share: their limits, their idempotency key and their epoch.

// Limits and defaults of a lease. The takeover window is how long a run can be without a live lease before the cluster ends it.
const (
	DefaultLeaseMs = 15_000
	MaxLeaseMs     = 600_000
	MaxTakeoverMs  = 86_400_000
	// MaxWaitMs is how long a request can wait for a lease.
	MaxWaitMs = 60_000
)

// LeaseKey returns the request's Idempotency-Key in the form that commands carry. Without the header it returns a new key,
// so that the log can safely repeat the request if its outcome is unknown. scope, such as "lease <run id>", is hashed with the
// header, so that the same header gives different keys for different requests.
func LeaseKey(c *gin.Context, scope string) (event.IdempotencyKey, error) {
	key, err := IdempotencyKey(c.Request.Header)
	if key == "" {
		key = rand.Text()
	}
	return command.HashKey(scope, key), err
}

// RequiredEpoch reads the Run-Epoch header. It is an error if the header is missing.
func RequiredEpoch(c *gin.Context) (event.Epoch, error) {
	epoch, err := NumberHeader(c.Request.Header, "Run-Epoch")
	if err == nil && epoch == nil {
		err = response.Invalid("header", "Run-Epoch", "is missing")
	}
	if err != nil {
		return 0, err
	}
	return event.Epoch(*epoch), nil
}
