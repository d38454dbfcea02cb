package client

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// request builds the HTTP request for one attempt of a call. server is an index in s.all.
func (s *servers) request(ctx context.Context, server uint32, r *call) (*http.Request, error) {
	u := s.all[server].String() + r.path
	// Reads get the token of this client's newest write as a further parameter, so that they see that write.
	if q := s.ownWrites.query(r); len(q) > 0 {
		u += "?" + q.Encode()
	}
	body := r.body
	if r.encode != nil {
		var err error
		if body, err = r.encode(); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.method, u, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	s.setHeaders(req, r)
	if body == nil {
		req.Body, req.GetBody = http.NoBody, nil
	} else if req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	return req, nil
}

// setHeaders sets the headers that do not depend on the body.
func (s *servers) setHeaders(req *http.Request, r *call) {
	maps.Copy(req.Header, r.header)
	if r.batch != nil {
		setBatchHeaders(req.Header, r.batch)
	}
	req.Header.Set("Runlog-Client-Level", strconv.Itoa(int(event.LevelCurrent)))
	if r.sendsClock {
		req.Header.Set("Runlog-Now", strconv.FormatInt(time.Now().UnixMilli(), 10))
	}
	if strings.Contains(r.path, "%2F") { // some proxies decode the "/" of an id
		req.Header.Set("Runlog-Path", r.path)
	}
	if s.authorization != "" {
		req.Header.Set("Authorization", s.authorization)
	}
	if req.Header.Get("Accept") == "" {
		req.Header.Set("Accept", "application/json")
	}
}

// announceTimeout tells the node how long the attempt lasts. If the bucket of the archive hangs, the node then says so in time.
func announceTimeout(req *http.Request, timeout time.Duration) {
	if timeout >= time.Second {
		// The header has whole seconds. Round down, but let a timeout that is just below a full second (4.95 s) count as that second.
		req.Header.Set("Prefer", "wait="+strconv.Itoa(int(timeout.Round(time.Second/10)/time.Second)))
	}
}
