package streams

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
)

// This file makes the ETags of streams, and turns the ETags in If-Match and If-None-Match into the condition of a write.
//
// An ETag has the form "<era>.<generation>:<cluster><start>:<end>:c". The era is the time of the last restore, if there was one.
// The generation tells apart streams that had the same name one after the other. The cluster is a hash of the cluster's id, in 20
// digits. start and end are the offsets of the response. ":c" is there only if the stream is closed.

// etags writes and reads the ETags of streams.
type etags struct {
	replica *replica.State
	cluster interface{ ClusterID() string }
}

// of returns the ETag for a read from start. The generation separates streams that had the same name one
// after the other. closed is included because a close without a message changes the response but not the end.
func (e etags) of(s *command.Stream, start, end event.Offset, closed bool) string {
	tag := `"` + e.replica.ETagPrefix() + string(s.Generation) + ":" + e.clusterDigits() + start.String() + ":" + end.String()
	if closed {
		tag += ":c"
	}
	return tag + `"`
}

// clusterDigits returns 20 digits that stand for the cluster, because another cluster has the same generations. They are
// written directly before the start offset.
func (e etags) clusterDigits() string {
	return fmt.Sprintf("%020d", xxhash.Sum64String(e.cluster.ClusterID()))
}

// etagForm matches an ETag without its quotes and its era. The groups are the generation, the cluster, the end offset and
// the mark for closed. The cluster is optional, because programs have stored ETags without it.
var etagForm = regexp.MustCompile(`^(.+):(\d{20})?\d+:(\d+)(:c)?$`)

// versionOf returns how far the reader with an ETag knows its stream. An ETag from another cluster, or from before a restore,
// says nothing.
func (e etags) versionOf(etag string) (command.StreamVersion, bool) {
	etag, current := strings.CutPrefix(etag, e.replica.ETagPrefix())
	parts := etagForm.FindStringSubmatch(etag)
	if parts == nil || !current {
		return command.StreamVersion{}, false
	}
	generation, cluster, endDigits, closedMark := parts[1], parts[2], parts[3], parts[4]
	if cluster != "" && cluster != e.clusterDigits() {
		return command.StreamVersion{}, false
	}
	end, ok := request.ParseNumber(endDigits)
	return command.StreamVersion{Generation: command.Generation(generation), Tail: event.Offset(end), Closed: closedMark != ""}, ok
}

// setCondition makes a write depend on its If-Match, If-None-Match and Expected-Offset.
func (api *API) setCondition(c *gin.Context, s stream) (err error) {
	if !request.IsConditional(c.Request) {
		return nil
	}
	// ETags are compared with the time of the last restore. A node that has just started may not know it yet. It never
	// changes once the cluster has had a leader, so catching up once is enough.
	if h := c.Request.Header; (h["If-Match"] != nil || h["If-None-Match"] != nil) && !api.knowsEra.Load() {
		if err := api.replica.Freshen(c.Request.Context()); err != nil {
			return err
		}
		api.knowsEra.Store(true)
	}
	// A runStream is a run that is served as the stream runs/<id>. A plainStream is an ordinary stream of Durable Streams.
	var condition command.Condition
	switch s := s.(type) {
	case plainStream:
		condition, err = request.ReadCondition(c.Request.Header, api.reads.etags.versionOf)
		condition.Stream = s.name
	case runStream:
		condition, err = api.conditionOfRun(c.Request, s)
		condition.Run = s.id
	}
	request.SetCondition(c, condition)
	return err
}

// conditionOfRun reads the condition of a write to a run. Apply compares only the tail and the closed flag of a run. So this
// function compares the generations, and drops the ETags of other runs that had the same id. No other run can get the id
// between this check and the write, because a deleted run keeps its id for more than a day.
func (api *API) conditionOfRun(r *http.Request, s runStream) (command.Condition, error) {
	c, err := request.ReadCondition(r.Header, api.reads.etags.versionOf)
	// c.Versions has the ETags of If-Match, and c.Unless those of If-None-Match. c.Exists says that If-Match was sent.
	excludesETags := c.Unless != nil && c.Unless.Versions != nil
	if err != nil || c.Versions == nil && !excludesETags {
		return c, err
	}
	if err := s.replica.Freshen(r.Context()); err != nil {
		return c, err
	}
	run, err := s.runs.RunHead(r.Context(), s.id)
	// A missing run is an error only for If-Match.
	if err != nil && (c.Exists || !errors.Is(err, event.ErrRunNotFound)) {
		return c, err
	}
	if excludesETags {
		// If no ETag of If-None-Match belongs to this run, that header excludes nothing.
		if c.Unless.Versions = versionsOf(&run, c.Unless.Versions); c.Unless.Versions == nil {
			c.Unless = nil
		}
	}
	if c.Versions != nil {
		// If no ETag of If-Match belongs to this run, the condition cannot hold.
		if c.Versions = versionsOf(&run, c.Versions); c.Versions == nil {
			return c, event.ErrPreconditionFailed
		}
	}
	return c, nil
}

// versionsOf returns the versions that belong to a run, without their generation.
func versionsOf(run *event.Run, all []command.StreamVersion) (own []command.StreamVersion) {
	for _, v := range all {
		if v.Generation == generationOf(run) {
			own = append(own, command.StreamVersion{Tail: v.Tail, Closed: v.Closed})
		}
	}
	return own
}
