package response

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/raftlog"
)

// This file maps each error to its problem: the JSON body of an error response (RFC 9457), with a status and a code.

// The codes of problems that do not come from the state machine.
const (
	CodeBadRequest       = "bad_request"
	codeNotFound         = "not_found"
	codeMethodNotAllowed = "method_not_allowed"
	codeUnsupported      = "unsupported_media_type"
	codeOverloaded       = "overloaded"
	CodeNoSpace          = "no_space"
	CodeUnavailable      = "unavailable"
	codeOutcomeUnknown   = "outcome_unknown"
	CodeInternal         = "internal"
	CodeChangesGone      = "changes_gone"
	CodeHasChildren      = "has_children"
	CodeOriginRefused    = "origin_refused"
	CodePackageOutdated  = "package_outdated"
	CodeUnauthenticated  = "unauthenticated"
	CodeForbidden        = event.CodeForbidden

	codeStreamNameTaken = "stream_name_taken"
	codeForkSourceGone  = "fork_source_gone"
	codeUpgrading       = "upgrade_pending"
)

// problemKind is what all problems with one code have in common.
type problemKind struct {
	status int
	title  string
	// detail is the text for clients if the error has no suitable text itself.
	detail string
	// retry adds Retry-After. It means that the request was not carried out and may succeed soon.
	retry bool
}

// problems is the only table from codes to responses (RFC 9457). It has every code of event.RefusalCodes.
var problems = map[string]problemKind{
	event.CodeRunNotFound:         {status: 404, title: "No such run"},
	event.CodeRunDeleted:          {status: 410, title: "The run was deleted"},
	event.CodeThreadPurged:        {status: 410, title: "The next events were purged"},
	event.CodeEpochRequired:       {status: 428, title: "Run-Epoch is required"},
	event.CodeFenced:              {status: 409, title: "Another writer holds the run"},
	event.CodeRunEnded:            {status: 409, title: "The run has ended"},
	event.CodeOffsetConflict:      {status: 409, title: "The run or stream has another tail"},
	event.CodePreconditionFailed:  {status: 412, title: "If-Match or If-None-Match does not hold"},
	event.CodeProducerGap:         {status: 409, title: "A sequence number was skipped"},
	event.CodeProducerFenced:      {status: 403, title: "The producer has a higher epoch"},
	event.CodeProducerConflict:    {status: 409, title: "The sequence number was used for another body"},
	event.CodeKeyConflict:         {status: 409, title: "The idempotency key was used for another request"},
	event.CodeTooManyProducers:    {status: 429, title: "Too many producers", retry: true},
	event.CodeInvalidEvent:        {status: 422, title: "An event is not acceptable"},
	event.CodeRunExists:           {status: 409, title: "The run exists"},
	event.CodeThreadBusy:          {status: 409, title: "The thread has an open run"},
	event.CodeThreadNotFound:      {status: 404, title: "The thread has no runs"},
	event.CodeScheduleNotFound:    {status: 404, title: "No such schedule"},
	event.CodeNotRetryable:        {status: 409, title: "The run cannot be retried"},
	event.CodeQueueFull:           {status: 429, title: "The queue of the thread is full"},
	event.CodeNotReady:            {status: 409, title: "The run is not ready for this host"},
	event.CodeLeaseHeld:           {status: 409, title: "The lease is held"},
	CodeHasChildren:               {status: 409, title: "The deletion must say what happens to the thread's children"},
	event.CodeRunActive:           {status: 409, title: "The run has not ended"},
	event.CodeDiverged:            {status: 409, title: "The replay differs from the log"},
	event.CodeStaleVerdict:        {status: 409, title: "The run has changed"}, // only for the leader's own proposals, never for a client
	event.CodeInterruptNotPending: {status: 409, title: "The interrupt was resolved or replaced"},
	event.CodeInterruptOutdated:   {status: 409, title: "The interrupt is on another branch"},
	event.CodeTooLarge:            {status: 413, title: "Too large"},
	event.CodeOffsetOutOfRange:    {status: 416, title: "Beyond the tail"},

	event.CodeStreamNotFound:      {status: 404, title: "No such stream"},
	event.CodeStreamGone:          {status: 410, title: "The stream was deleted"},
	event.CodeStreamExists:        {status: 409, title: "The stream exists"},
	event.CodeStreamClosed:        {status: 409, title: "The stream is closed"},
	event.CodeContentTypeConflict: {status: 409, title: "The stream has another content type"},
	event.CodeStreamSeqConflict:   {status: 409, title: "Stream-Seq is not larger than the last"},
	event.CodeProducerReset:       {status: 400, title: "A new epoch begins with sequence number 0"},
	event.CodeForkSource:          {status: 404, title: "There is nothing to fork"},
	event.CodeForkOffset:          {status: 400, title: "The fork's offset is beyond its source"},

	event.CodeSubscriptionNotFound: {status: 404, title: "No such subscription"},
	event.CodeSubscriptionExists:   {status: 409, title: "The subscription exists"},
	event.CodeWakeFenced:           {status: 409, title: "The wake is over"},
	event.CodeWakeClaimed:          {status: 409, title: "The wake is held"},
	event.CodeNothingPending:       {status: 409, title: "Nothing is pending"},
	event.CodeBadAck:               {status: 409, title: "The acknowledgement is not valid"},
	event.CodeTooManySubscriptions: {status: 429, title: "Too many subscriptions"},

	event.CodeKeyNotFound: {status: 404, title: "No such key"},
	CodeUnauthenticated:   {status: 401, title: "A valid credential is required"},
	CodeForbidden:         {status: 403, title: "The credential does not allow this"},

	codeStreamNameTaken: {status: 409, title: "The name is taken", detail: "the stream of this name was deleted while forks read it; the name is free once they are gone"},
	codeForkSourceGone:  {status: 409, title: "The fork's source was deleted", detail: "the stream to fork was deleted; only its existing forks can still read it"},

	CodeBadRequest:       {status: 400, title: "The request cannot be understood"},
	codeNotFound:         {status: 404, title: "No such resource", detail: "nothing is served at this path; the manual of this node lists the routes at /docs/reference/routes.md"},
	codeMethodNotAllowed: {status: 405, title: "Method not allowed", detail: "this path does not support this method; see the Allow header"},
	codeUnsupported:      {status: 415, title: "Unsupported encoding", detail: "the body must be sent without a Content-Encoding"},
	codeOverloaded:       {status: 429, title: "Too much at once", detail: "too many requests are waiting; nothing was done", retry: true},
	CodeNoSpace: {status: 503, title: "The disks are nearly full", detail: "the cluster has no space for more; nothing was written. " +
		"You can still read runs, end them and delete them", retry: true},
	CodeUnavailable: {status: 503, title: "Not available now", detail: "there is no leader, or this node is too far behind; nothing was written", retry: true},
	codeOutcomeUnknown: {status: 504, title: "The outcome is unknown", detail: "the request may or may not have been carried out; " +
		"an append is safe to repeat with the same producer headers or Expected-Offset; " +
		"for other requests, see /docs/reference/api.md#idempotent-requests"},
	CodeChangesGone:     {status: 410, title: "No longer kept"},
	CodeOriginRefused:   {status: 403, title: "The request comes from another site's page"},
	CodePackageOutdated: {status: 400, title: "The runlog package is too old for this node"},
	codeUpgrading:       {status: 503, title: "An upgrade is under way", detail: "not every member of the cluster supports this operation yet, or one runs with --hold-level; nothing was written. Upgrade all nodes before the packages", retry: true},

	event.CodeArchiveUnavailable: {status: 503, title: "The archive is not available", detail: "the events are only in the archive, " +
		"and it cannot be read now; GET /v1/cluster/archive and the node's log have the cause", retry: true},
	event.CodeArchiveDamaged: {status: 500, title: "The archive is damaged", detail: "the events are only in the archive, " +
		"and their object is missing or was changed; the node's log names it"},
	event.CodeArchiveMismatch: {status: 409, title: "A node sees another archive", detail: "not all nodes see the same archive"},

	raftlog.MemberNotFound: {status: 404, title: "No such member"},
	raftlog.MemberRefused:  {status: 409, title: "The cluster rejects the node"},
	raftlog.MemberAtRisk:   {status: 409, title: "The cluster needs the node"},

	CodeInternal: {status: 500, title: "Internal error", detail: "an internal error occurred; the node's log has the cause"},
}

// inputError names the part of a request that is not valid, and the reason.
type inputError struct {
	In     string `json:"in"` // header, path, query or body
	Name   string `json:"name,omitempty"`
	reason string
}

// Invalid returns the error for a part of a request that is not valid. in is header, path, query or body, and
// name is the name within it.
func Invalid(in, name, reason string) error { return &inputError{in, name, reason} }

// Error names the part and the reason, but never the value.
func (e *inputError) Error() string {
	if e.Name == "" {
		return "the " + e.In + " " + e.reason
	}
	return e.In + " " + e.Name + " " + e.reason
}

// IsInvalid reports whether err comes from [Invalid].
func IsInvalid(err error) bool { return errors.As(err, new(*inputError)) }

// coded is an error that has its own problem code and fields.
type coded interface {
	error
	Problem() (code string, fields any)
}

// forbidden is an error that gets the status 403.
type forbidden struct{ error }

func (f forbidden) Unwrap() error { return f.error }

// Forbid returns err with the status 403, instead of the status in the table.
func Forbid(err error) error { return forbidden{err} }

// Errors of requests that do not come from the state machine.
var (
	ErrNoRoute     = errors.New("no such route")
	ErrNoMethod    = errors.New("no such method")
	ErrEncoding    = errors.New("the body has a Content-Encoding")
	ErrOverloaded  = errors.New("too many tails are open, or too many responses are being computed")
	ErrUnavailable = errors.New("this node is too far behind")

	ErrNameTaken      = errors.New("the name belongs to a deleted stream with forks")
	ErrForkSourceGone = errors.New("the source of the fork was deleted")
)

// IsArchive reports whether err says that events cannot be read from the archive. A response that has begun must then
// be cut off, so that it does not look complete.
func IsArchive(err error) bool {
	return errors.Is(err, event.ErrArchiveUnavailable) || errors.Is(err, event.ErrArchiveDamaged)
}

// AfterWrite returns the error for a request that has written but cannot build its response. Its problem does not claim
// that nothing was written.
func AfterWrite(err error) error { return errors.Join(raftlog.ErrOutcomeUnknown, err) }

// Problem is an error in the form that clients get (RFC 9457).
type Problem struct {
	Code   string
	status int
	title  string
	detail string
	retry  bool // the request was not carried out and may succeed soon
	fields any  // their JSON fields are added to the response; nil: none
}

// Codes returns the codes of all problems. The documentation lists them.
func Codes() []string { return slices.Sorted(maps.Keys(problems)) }

// NewProblem returns the problem of a code. If detail is empty, it uses the table's text. A code that is
// missing in the table, because the refusal is newer, becomes an internal error.
func NewProblem(code, detail string, fields any) Problem {
	kind, known := problems[code]
	if !known {
		code, detail, fields = CodeInternal, "", nil
		kind = problems[code]
	}
	return Problem{code, kind.status, kind.title, cmp.Or(detail, kind.detail), kind.retry, fields}
}

// ProblemOf returns the problem of err.
func ProblemOf(err error) Problem {
	p := find(err)
	if errors.As(err, new(forbidden)) {
		p.status = http.StatusForbidden
	}
	return p
}

// find returns the problem of err. An error can wrap several others, so the order of the cases matters.
func find(err error) Problem {
	var refusal event.Refusal
	var input *inputError
	var tooLong *http.MaxBytesError
	var known coded
	var membership *raftlog.MembershipError
	var splitBrain *raftlog.RivalError
	var mismatch *event.ArchiveMismatch
	switch {
	// Several cases exclude an unknown outcome. The node can have sent a command twice: the outcome of the first attempt is unknown,
	// and the second was refused, perhaps because the first had succeeded. Or the credential has ended while the command was on its
	// way. The client must then get outcome_unknown (see [conditions]), and no error that says that nothing was written.
	case errors.As(err, &known) && !errors.Is(err, raftlog.ErrOutcomeUnknown):
		code, fields := known.Problem()
		return NewProblem(code, known.Error(), fields)
	case errors.As(err, &mismatch):
		return NewProblem(event.CodeArchiveMismatch, mismatch.Error(), mismatch)
	case errors.Is(err, event.ErrArchiveMisplaced) && !errors.Is(err, raftlog.ErrOutcomeUnknown):
		return NewProblem(event.CodeArchiveUnavailable, event.ErrArchiveMisplaced.Error(), nil) // not the text of err, which has the bucket's URL
	case errors.As(err, &splitBrain) && !errors.Is(err, raftlog.ErrOutcomeUnknown):
		return NewProblem(CodeUnavailable, splitBrain.Error(), nil)
	// The node has checked the events against an outdated state of the thread's approvals.
	case errors.Is(err, event.ErrStaleReview) && !errors.Is(err, raftlog.ErrOutcomeUnknown):
		return NewProblem(CodeUnavailable, event.ErrStaleReview.Error(), nil) // unavailable, so that clients retry
	case errors.As(err, &membership):
		return NewProblem(membership.Code, membership.Reason, nil)
	case errors.As(err, &refusal) && !errors.Is(err, raftlog.ErrOutcomeUnknown):
		return NewProblem(refusal.Code(), refusal.Error(), refusal)
	case errors.As(err, &input):
		return NewProblem(CodeBadRequest, input.Error(), input)
	case errors.Is(err, reads.ErrBadCursor):
		input = &inputError{"query", "cursor", "did not come from an earlier page"}
		return NewProblem(CodeBadRequest, input.Error(), input)
	case errors.As(err, &tooLong):
		e := &event.TooLarge{What: "bytes in the body", Limit: int(tooLong.Limit)}
		return NewProblem(e.Code(), e.Error(), e)
	}
	for _, c := range conditions {
		if errors.Is(err, c.err) {
			return NewProblem(c.code, "", nil)
		}
	}
	return NewProblem(CodeInternal, "", nil)
}

// conditions has the codes of the errors that are plain values. The first match counts.
var conditions = []struct {
	err  error
	code string
}{
	{raftlog.ErrOutcomeUnknown, codeOutcomeUnknown},
	{event.ErrArchiveDamaged, event.CodeArchiveDamaged},
	{event.ErrArchiveUnavailable, event.CodeArchiveUnavailable},
	{event.ErrArchiveMismatch, event.CodeArchiveMismatch},
	{raftlog.ErrOverloaded, codeOverloaded},
	{raftlog.ErrNoSpace, CodeNoSpace},
	{raftlog.ErrUpgrading, codeUpgrading},
	{raftlog.ErrUnavailable, CodeUnavailable},
	{raftlog.ErrClosed, CodeUnavailable},
	{ErrUnavailable, CodeUnavailable},
	{ErrOverloaded, codeOverloaded},
	{ErrNoRoute, codeNotFound},
	{ErrNoMethod, codeMethodNotAllowed},
	{ErrEncoding, codeUnsupported},
	{ErrNameTaken, codeStreamNameTaken},
	{ErrForkSourceGone, codeForkSourceGone},
	{context.DeadlineExceeded, CodeUnavailable},
}

// Status returns the status of the response.
func (p *Problem) Status() int { return p.status }

// Meaning describes the problem for the manual.
func (p *Problem) Meaning() string {
	text := p.title
	if p.detail != "" {
		text += ": " + p.detail
	}
	if p.retry {
		text += ". Repeat the request after Retry-After"
	}
	return text + "."
}

// Send responds to r with the problem.
func (p *Problem) Send(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	if r.ContentLength < 0 && r.ProtoMajor == 1 {
		// To keep the connection, net/http would first read the rest of the body. But the client of a stream waits for
		// the response before it ends its body.
		h.Set("Connection", "close")
	}
	h["Content-Type"] = contentTypeProblem
	if p.retry {
		h.Set("Retry-After", "1")
	}
	if p.status == http.StatusUnauthorized {
		AskCredential(h)
	}
	w.WriteHeader(p.status)
	_, _ = w.Write(p.AppendJSON(nil))
}

// AskCredential tells the client how to send a credential.
func AskCredential(h http.Header) { h["Www-Authenticate"] = bearer }

var bearer = []string{"Bearer"}

// AppendJSON appends the problem's JSON.
func (p *Problem) AppendJSON(dst []byte) []byte {
	dst = append(dst, `{"type":"urn:runlog:problem:`...)
	dst = append(dst, p.Code...)
	dst = append(dst, `","title":`...)
	dst = AppendString(dst, p.title)
	dst = append(dst, `,"status":`...)
	dst = strconv.AppendInt(dst, int64(p.status), 10)
	dst = append(dst, `,"detail":`...)
	dst = AppendString(dst, p.detail)
	dst = append(dst, `,"code":`...)
	dst = AppendString(dst, p.Code)
	// Add the fields of the error to this object, if they encode as an object that is not empty.
	if fields, err := json.Marshal(p.fields); err == nil && len(fields) > 2 && fields[0] == '{' {
		dst = append(append(dst, ','), fields[1:len(fields)-1]...)
	}
	return append(dst, '}')
}
