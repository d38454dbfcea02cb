package client

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// This file tells the responses of runlog from those of a proxy, a gateway or a login form. All of these count as proxy
// responses. A proxy response never says what has happened to a request, so the client treats it as no response.
//
// The file also decides when a call stops retrying after proxy responses, and which redirects the client follows.

// expectedFields has the field names by which a route's successful response is recognised. The response contains one of
// them. A route with an empty list never responds with an object (see withoutContent). Routes that
// are not listed may respond with any object.
var expectedFields = map[string][]string{
	"access": {`"open"`}, "agents": {`"paused"`}, "agents/*": {`"agent"`}, "cancels": {`"runs"`}, "changes": {`"tail"`},
	"claims": {`"runs"`}, "cluster": {`"nodes"`}, "interrupts": {`"interrupts"`}, "leases": {`"runs"`}, "locks/*": {`"epoch"`},
	"runs": {`"runId"`, `"runs"`}, "runs/*": {`"runId"`}, "runs/*/calls": {`"calls"`}, "runs/*/cancel": {`"runId"`},
	"runs/*/events": {`"tail"`}, "runs/*/give-back": {}, "runs/*/inbox": {`"inputs"`}, "runs/*/lease": {`"epoch"`},
	"runs/*/place": {}, "runs/*/records": {`"records"`}, "runs/*/retry": {`"runId"`}, "runs/*/wait": {`"calls"`},
	"schedules": {`"schedules"`}, "schedules/*": {`"scheduleId"`}, "threads": {`"threads"`}, "threads/*": {`"threadId"`},
	"runs/*/transcript": {`"messages"`}, "search": {`"hits"`}, "stats": {`"runs"`}, "threads/*/envelope": {`"threadId"`}, "tickets": {`"ticket"`},
	"streams": {`"streams"`},
}

// withoutContent are the routes that can respond to a POST with 204.
var withoutContent = []string{"runs/*/give-back", "runs/*/place", "runs/*/wait"}

// isFromNode reports whether a runlog node can have sent this response to the call. The status is below 300.
func isFromNode(r *call, status int, body []byte) bool {
	route := routeOf(r.path)
	wanted, known := expectedFields[route]
	if status == http.StatusNoContent {
		return !known || r.method == http.MethodDelete || slices.Contains(withoutContent, route)
	}
	if strings.HasSuffix(route, "/markdown") {
		return bytes.HasPrefix(body, []byte("# ")) // its title
	}
	if route == "stream/*" {
		// A plain stream responds with an array of messages. All other routes respond with an object.
		return bytes.HasPrefix(body, []byte("["))
	}
	return bytes.HasPrefix(body, []byte("{")) &&
		(!known || slices.ContainsFunc(wanted, func(m string) bool { return bytes.Contains(body, []byte(m)) }))
}

// routeOf returns the key of a path in expectedFields. For "/v1/runs/r1/events", that is "runs/*/events".
func routeOf(path string) string {
	resource, rest, hasID := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
	if !hasID {
		return resource
	}
	if _, below, ok := strings.Cut(rest, "/"); ok {
		return resource + "/*/" + below
	}
	return resource + "/*"
}

// hasType reports whether a response is a success with this media type.
func hasType(resp *http.Response, mediaType string) bool {
	return resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), mediaType)
}

// proxyProblem describes a proxy response. It has no code.
func proxyProblem(status int, h http.Header, body []byte) *Problem {
	text := strings.Join(strings.Fields(string(body[:min(len(body), 2000)])), " ")
	if to, _, _ := strings.Cut(h.Get("Location"), "?"); to != "" {
		text = "redirect to " + to
	}
	p := &Problem{Status: status, Detail: strings.TrimSpace(fmt.Sprintf("the response is not from a runlog node: %d %.200s", status, text))}
	if status == http.StatusBadRequest && strings.HasPrefix(text, "Client sent an HTTP request to an HTTPS server") { // net/http
		p.Detail = "the server uses TLS: its URL begins with https://"
	}
	return p
}

// readProxyResponse describes a proxy response with a status of success, whose body can be long.
func readProxyResponse(resp *http.Response) *Problem {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 2000)) // what has arrived is enough
	return proxyProblem(resp.StatusCode, resp.Header, body)
}

// asProxyResponse returns the proxy response in err, or nil.
func asProxyResponse(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == "" {
		return p
	}
	return nil
}

// proxyFailure classifies a proxy response. Only with 4xx does a proxy say that it has not passed the request on. It can
// replace a timeout by any other status.
func proxyFailure(p *Problem) *failure {
	return &failure{err: p, ambiguous: p.Status/100 != 4 || p.Status == http.StatusRequestTimeout}
}

const (
	// wrongAddressAfter is for how long a client that has never reached runlog retries after proxy responses. A deploy of
	// a proxy is shorter.
	wrongAddressAfter = 3 * time.Second
	// smallBody is a size of requests that no proxy limits. A 413 for such a request does not count as "too large".
	smallBody = 4096
)

// proxyResponseStreak counts the proxy responses that one call gets in a row, with a status that a wrong address would give.
type proxyResponseStreak struct {
	count        int
	since        time.Time
	maybeApplied bool // an attempt before them may have been carried out
}

// final records the error of an attempt, and reports whether it is useless to repeat the call. That needs a proxy
// response from every address, and one of two reasons: the request is too large, or the client has never reached runlog,
// so its addresses seem wrong. maybeApplied is about the earlier attempts, and size is that of the request.
func (ps *proxyResponseStreak) final(s *servers, err error, maybeApplied bool, size int) bool {
	p := asProxyResponse(err)
	if !isLasting(p) {
		*ps = proxyResponseStreak{}
		return false
	}
	if ps.count++; ps.count == 1 {
		ps.since, ps.maybeApplied = time.Now(), maybeApplied
	}
	// s.retryFor is the time for all attempts of a call. If it is short, decide after two thirds of it, before it runs out.
	wrongAddress := !s.reached.Load() && time.Since(ps.since) >= min(wrongAddressAfter, s.retryFor*2/3)
	return ps.count >= len(s.all) && (isOverLimit(p, size) || wrongAddress)
}

// isLasting reports whether p is a proxy response that will probably come again, such as a 403, a 413 or a login form.
// A 5xx, a 408 and a 429 are passing faults. p can be nil.
func isLasting(p *Problem) bool {
	return p != nil && p.Status < http.StatusInternalServerError && p.Status != http.StatusRequestTimeout && p.Status != http.StatusTooManyRequests
}

// isOverLimit reports whether a proxy response means that a request of this size is too large for a proxy.
func isOverLimit(p *Problem, size int) bool {
	return p.Status == http.StatusRequestEntityTooLarge && size > smallBody
}

// overLimit is the error of a request that is too large for the proxy at each address.
type overLimit struct{ *Problem }

func (o overLimit) Unwrap() error { return o.Problem }

// withSafeRedirects returns a client that follows only the redirects that leave a request as it is. net/http would repeat
// a POST as a GET, or without its credential.
func withSafeRedirects(given *http.Client) *http.Client {
	c := *given
	c.CheckRedirect = func(req *http.Request, via []*http.Request) error {
		if given.CheckRedirect != nil { // first, because it can give the request its credential again
			if err := given.CheckRedirect(req, via); err != nil {
				return err
			}
		}
		const maxRedirects = 5
		if len(via) > maxRedirects || req.Method != via[0].Method || req.Header.Get("Authorization") != via[0].Header.Get("Authorization") {
			return http.ErrUseLastResponse
		}
		return nil
	}
	return &c
}
