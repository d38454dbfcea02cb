package admin

import (
	"errors"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
)

// backup is GET /v1/backup. The backup includes everything that was acknowledged before the request, unless
// consistency=local. If the backup fails midway, the connection is cut, and the file lacks its trailer with the checksum.
func (api *API) backup(c *gin.Context) error {
	// The audit log records each backup, also a successful one.
	access.Audited(c, "")
	q := request.NewQuery(c.Request)
	// The parameter is "local" or "linearizable", which is the default.
	linearizable := q.OneOf("consistency", "linearizable", "local", "linearizable") == "linearizable"
	if q.Err != nil {
		return q.Err
	}
	if linearizable {
		// Wait until this node has applied all acknowledged writes.
		if err := api.State.Freshen(c.Request.Context()); err != nil {
			return err
		}
	}
	if err := flow.LiftDeadlines(c); err != nil {
		return err
	}
	defer flow.RestoreDeadline(c)
	w := &backupWriter{c: c, rc: http.NewResponseController(c.Writer)}
	err := api.Cluster.Backup(c.Request.Context(), w)
	if err == nil || !w.begun {
		return err
	}
	if !errors.Is(err, c.Request.Context().Err()) {
		api.Logger.Error("backup failed", "error", err)
	}
	panic(http.ErrAbortHandler) // a backup that was cut off must not look complete
}

// backupWriter sends the headers with the first byte. It disconnects a client that reads nothing for a minute.
type backupWriter struct {
	c     *gin.Context
	rc    *http.ResponseController
	begun bool
}

// Write implements io.Writer.
func (w *backupWriter) Write(b []byte) (int, error) {
	if !w.begun {
		w.begun = true
		h := w.c.Writer.Header()
		h["Content-Type"] = []string{"application/octet-stream"}
		h["Content-Disposition"] = []string{`attachment; filename="runlog.backup"`}
		w.c.Writer.WriteHeader(http.StatusOK)
	}
	if err := flow.IgnoreUnsupported(w.rc.SetWriteDeadline(time.Now().Add(time.Minute))); err != nil {
		return 0, err
	}
	return w.c.Writer.Write(b)
}
