package admin

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// Archive is the cluster's archive, as one node sees it. A node that was started without an archive has one too. Its
// URL is empty.
type Archive interface {
	// Status returns the figures of the leader. It never waits for the bucket.
	Status(ctx context.Context) (event.ArchiveStatus, error)
	// Local returns what this node knows, without waiting. On a follower, the figures that only the leader knows are
	// zero.
	Local() event.ArchiveStatus
	// Set changes the setting. If the archive is on afterwards, all ended runs begin to move. Besides the errors of a
	// write, it returns *event.ArchiveMismatch and event.ErrArchiveUnavailable.
	Set(ctx context.Context, change event.ArchiveChange) error
}

// getArchive is GET /v1/cluster/archive. It shows the newest setting that was acknowledged before the request.
func (api *API) getArchive(c *gin.Context) error {
	ctx := c.Request.Context()
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	status, err := api.Archive.Status(ctx)
	if err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, status)
}

// setArchive is PUT /v1/cluster/archive. A field that is absent keeps its value.
func (api *API) setArchive(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	change := archiveChangeOf(o)
	if o.Err != nil {
		return o.Err
	}
	access.Audited(c, "") // the audit log records this change, which has no object with an id
	err = api.Archive.Set(c.Request.Context(), change)
	if errors.Is(err, event.ErrArchiveUnavailable) && !errors.Is(err, event.ErrArchiveMismatch) {
		return unusableArchive{err}
	} else if err != nil {
		return err
	}
	return api.getArchive(c)
}

// archiveChangeOf reads the body of PUT /v1/cluster/archive.
func archiveChangeOf(o *request.Object) event.ArchiveChange {
	// keepLocalMs is in milliseconds, or -1 for ever. takeOver makes this cluster the owner of its folder in the archive again,
	// after another cluster with the same id has written there.
	change := event.ArchiveChange{KeepLocalMs: o.Term("keepLocalMs"), TakeOver: o.Flag("takeOver", false)}
	enabled := o.Flag("enabled", false)
	if _, sent := o.Get("enabled"); sent {
		change.Enabled = &enabled
	}
	switch {
	case change.TakeOver && !enabled:
		o.Fail("takeOver", "needs enabled: true")
	case change.Enabled == nil && change.KeepLocalMs == nil:
		o.Fail("enabled", "is missing, and so is keepLocalMs")
	}
	return change
}

// unusableArchive shows an operator why the bucket cannot be used. Readers get the same code without the cause,
// because the cause names the bucket.
type unusableArchive struct{ error }

func (u unusableArchive) Unwrap() error { return u.error }

// Problem returns the code of the problem.
func (unusableArchive) Problem() (code string, fields any) { return event.CodeArchiveUnavailable, nil }
