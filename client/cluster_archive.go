package client

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

const archivePath = "/v1/cluster/archive"

// Archive reads the setting and the state of the cluster's archive.
func (c *operator) Archive(ctx context.Context) (event.ArchiveStatus, error) {
	var s event.ArchiveStatus
	if err := c.get(ctx, archivePath, nil, &s); err != nil {
		return event.ArchiveStatus{}, fmt.Errorf("archive: %w", err)
	}
	return s, nil
}

// setArchiveTimeout limits one attempt to change the archive's setting. The nodes first check the bucket.
const setArchiveTimeout = 30 * time.Second

// SetArchive changes the archive's setting and returns the status after the change. If the archive is on afterwards, all ended
// runs begin to move into it. It is safe to send the same change again. If a node does not see the leader's archive, the error
// matches [event.ErrArchiveMismatch].
func (c *operator) SetArchive(ctx context.Context, change event.ArchiveChange) (event.ArchiveStatus, error) {
	var s event.ArchiveStatus
	var resp *response
	body, err := rawjson.Marshal(change)
	if err == nil {
		// finalCode: the call is not repeated if the archive is unavailable, although that status would allow it.
		resp, err = c.do(ctx, &call{
			method: http.MethodPut, path: archivePath, body: body, repeatable: true,
			timeout: setArchiveTimeout, finalCode: event.CodeArchiveUnavailable,
		})
	}
	if err == nil {
		err = decode(resp, &s)
	}
	if err != nil {
		return event.ArchiveStatus{}, fmt.Errorf("set the archive: %w", err)
	}
	return s, nil
}
