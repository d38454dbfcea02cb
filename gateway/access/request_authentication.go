package access

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// This file follows one request on a secure node. It extracts and verifies the credential, and ends the request when that
// credential expires or is revoked. It also tells package flow the tenant, and counts the live responses of a ticket.
//
// A credential is an access key or a ticket. A ticket is short-lived, is signed with a key, and has a part of that key's
// permissions. A root key comes from the node's files. All other keys are in the replicated state, and can be revoked there.
//
// A transition (--transition) is the time in which a cluster becomes secure. The node then still serves requests without
// a credential, which are called open requests.

// session is the context of one request to a secure node. It ends when the credential expires or is revoked.
type session struct {
	context.Context
	cancel  context.CancelCauseFunc
	checker *Checker
	route   string

	caller     *Caller // nil before the credential was checked, and for an open request
	open       bool    // --transition, and the request has no credential
	identified bool    // the credential was checked
	credential *credential
	target     string      // an id, for the audit log
	audited    bool        // the audit log records the request also if it succeeds
	recount    *time.Timer // counts a long request again: see countOpen. nil if it is not counted

	next, previous *session // in the checker's list of running requests
}

type sessionKey struct{}

// nobody has no permission.
var nobody = new(Caller)

// Value implements context.Context.
func (s *session) Value(key any) any {
	switch key.(type) {
	case sessionKey:
		return s
	case flow.ClientKey:
		return flow.Client(s)
	}
	return s.Context.Value(key)
}

// Of returns the caller of the request with this context. It is nil if there is no access control. If the credential was
// not checked yet, the caller may do nothing.
func Of(ctx context.Context) *Caller {
	s, _ := ctx.Value(sessionKey{}).(*session)
	switch {
	case s == nil || s.open:
		return nil
	case s.caller == nil:
		return nobody
	}
	return s.caller
}

// Serve runs a request: first need, which is the route's access check, and then the handler h. It ends the request's
// context when the credential ends, and writes the audit log.
func (k *Checker) Serve(c *gin.Context, route string, need, h func(*gin.Context) error) error {
	// The request has come to a port that serves everybody: see [Unchecked].
	if unchecked(c.Request.Context()) {
		return h(c)
	}
	s := &session{checker: k, route: route}
	// The session is also the permit for the request's proposals to the Raft log: see [session.MayWrite].
	s.Context, s.cancel = context.WithCancelCause(raftlog.WithPermit(c.Request.Context(), s))
	c.Request = c.Request.WithContext(s)
	defer s.end()
	// countOpen feeds the metric of the requests that the node will reject after the transition. One without TLS is among them.
	if k.cfg.Transition && k.cfg.NeedsTLS && c.Request.TLS == nil {
		s.countOpen()
	}
	err := need(c)
	if err == nil {
		err = h(c)
	}
	// If the credential has ended meanwhile, the handler sees only a cancelled context. Report the real cause instead. But
	// if a write may have been carried out, the client must learn this, so that error stays.
	if ended := Ended(s); ended != nil && errors.Is(err, context.Canceled) && !errors.Is(err, raftlog.ErrOutcomeUnknown) {
		err = ended
	}
	k.audit.record(s, c, err)
	return err
}

func (s *session) end() {
	if s.credential != nil {
		s.checker.requests.remove(s)
	}
	if s.recount != nil {
		s.recount.Stop()
	}
	s.cancel(nil)
}

// Authenticate returns the caller of a request, or an error if it has no valid credential. The caller is nil if there is
// no access control, or if the node is in transition and the request has no credential.
func Authenticate(c *gin.Context) (*Caller, error) {
	s, _ := c.Request.Context().Value(sessionKey{}).(*session)
	if s == nil {
		return nil, nil
	}
	if !s.identified {
		if err := s.identify(c); err != nil {
			return nobody, err
		}
		s.identified = true
	}
	return s.caller, nil
}

// identify reads and checks the request's credential.
func (s *session) identify(c *gin.Context) error {
	h := c.Writer.Header()
	if h["Vary"] == nil {
		h["Vary"] = varyAuthorization
	} else {
		h.Add("Vary", "Authorization")
	}
	h["Cache-Control"] = response.Private
	who, cred, err := s.checker.identify(s, c.Request)
	switch {
	case err != nil:
		return err
	// An open request. A web page of another site must not read its response: see ForeignPage.
	case who == nil:
		s.open = true
		s.countOpen()
		if s.Value(foreignPageKey{}) != nil {
			delete(h, "Access-Control-Allow-Origin")
		}
		return nil
	}
	// cred is nil for another node, which has shown only its certificate.
	if s.caller = who; cred != nil {
		s.watch(cred)
	}
	return nil
}

// watch makes the request end with a credential. It is called at most once, after the caller is set.
func (s *session) watch(cred *credential) {
	s.credential = cred
	s.checker.requests.add(s)
}

var varyAuthorization = []string{"Authorization"}[:1:1] // appending copies it

type foreignPageKey struct{}

// ForeignPage marks the request of a web page that is not from this machine. Such a page may read responses because it has
// a credential. In a transition, it cannot read the responses to requests without one: otherwise every site that somebody
// visits could read the cluster.
func ForeignPage(ctx context.Context) context.Context {
	return context.WithValue(ctx, foreignPageKey{}, true)
}

// identify returns the caller of a request, and its credential if it is a key or a ticket. The caller is nil if the node is
// in transition and the request has no credential.
func (k *Checker) identify(ctx context.Context, r *http.Request) (*Caller, *credential, error) {
	text, err := extractCredential(r)
	if err != nil {
		return nil, nil, err
	}
	if text == "" && k.cfg.NodeOf != nil {
		if node := k.cfg.NodeOf(r); node != "" {
			return &Caller{Node: node, checker: k}, nil, nil
		}
	}
	if k.cfg.Transition && !looksLikeCredential(text) {
		return nil, nil, nil
	}
	if text == "" {
		return nil, nil, errMissing
	}
	cred, granted, err := k.verify(ctx, text)
	// granted.key is nil for a root key. Any other key can have been revoked through another node a moment ago. So wait
	// until this node's keys are current, and check again. false means "no write": without a leader, the last known keys count.
	if err == nil && granted.key != nil {
		if err = k.awaitCurrentKeys(ctx, false); err == nil {
			cred, granted, err = k.verify(ctx, text) // with current keys
		}
	}
	if err != nil {
		return nil, nil, err
	}
	return &Caller{
		Key: cred.key, Ticket: cred.ticket != nil, Subject: cred.subject, Expires: granted.expires,
		root: granted.key == nil, created: granted.creator != nil, permissions: granted.all, checker: k,
	}, cred, nil
}

// Check checks a request's credential without a session. It is for a node that cannot serve its routes, because it has closed its
// files. The caller needs verb for the whole cluster. If verb is empty, any credential is enough.
func (k *Checker) Check(r *http.Request, verb event.Verb) error {
	if k == nil || unchecked(r.Context()) {
		return nil
	}
	who, _, err := k.identify(r.Context(), r)
	if err != nil || verb == "" {
		return err
	}
	return who.Whole(verb)
}

// Ended returns an error if a request's context has ended because its credential expired or was revoked, or because the node
// lags too far to know whether it was revoked. It returns nil for a running request, and if the client is just gone.
func Ended(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	cause := context.Cause(ctx)
	if ended := (*Unauthenticated)(nil); errors.As(cause, &ended) {
		return ended
	}
	if errors.Is(cause, errBehind) {
		return errBehind
	}
	return nil
}

// recheck ends the request when its credential is no longer valid.
// The checker's list of running requests calls it every [recheckEvery].
func (s *session) recheck() {
	if s.Err() != nil {
		return // the request has ended
	}
	err := s.valid()
	// A node that lacks a change of the keys can have missed the revocation of this one. Root keys are not in the log.
	if err == nil && !s.caller.root && s.checker.lags() {
		err = errBehind
	}
	if err != nil {
		s.cancel(err)
	}
}

// valid returns an error if the credential has expired or was revoked, according to this node's keys.
func (s *session) valid() error {
	_, err := s.checker.allowed(s.credential, s.checker.now())
	if errors.Is(err, errUnknownKey) {
		return errInvalid
	}
	return err
}

// mayWrite is [session.MayWrite] for the request with this context. Without a session, nobody could tell whether the
// caller's credential has ended.
func mayWrite(ctx context.Context) error {
	s, _ := ctx.Value(sessionKey{}).(*session)
	if s == nil {
		return errMissing
	}
	return s.MayWrite(ctx)
}

// MayWrite implements [raftlog.Permit]. It returns an error if the request's credential has ended. It first waits until the
// node's keys are current.
func (s *session) MayWrite(ctx context.Context) error {
	if ended := Ended(ctx); ended != nil {
		return ended
	}
	if s.credential == nil || s.caller.root {
		return nil
	}
	// true means "for a write", which never relies on the last known keys.
	if err := s.checker.awaitCurrentKeys(ctx, true); err != nil {
		return err
	}
	return s.valid()
}

// OpenStream implements [flow.Client].
func (s *session) OpenStream() error {
	if s.credential == nil || s.credential.ticket == nil {
		return nil
	}
	return s.checker.streams.take(s.credential.id)
}

// CloseStream implements [flow.Client].
func (s *session) CloseStream() {
	if s.credential != nil && s.credential.ticket != nil {
		s.checker.streams.free(s.credential.id)
	}
}

// Tenant implements [flow.Client]. It returns the only tenant that the caller can use, or "".
func (s *session) Tenant() string {
	if s.caller == nil {
		return ""
	}
	// permissions has those of the ticket, of its key, and of the key that created that key. The search goes backward. Otherwise
	// a key for one tenant could sign tickets that name other tenants, and get their shares of the node's limits, too.
	for _, p := range slices.Backward(s.caller.permissions) {
		if tenant := p.tenant(); tenant != "" {
			return tenant
		}
	}
	return ""
}

// wrongForm stands for a credential that was sent in a wrong form, such as an empty one or another scheme than Bearer.
const wrongForm = "-"

// extractCredential returns the request's credential, or "" if there is none. It removes a ticket from the URL, so that
// no log or response can repeat it.
func extractCredential(r *http.Request) (string, error) {
	text, found := takeTickets(r)
	if accesskey.HasPrefix(text) {
		return "", errKeyInURL // whoever logs the URL has the key
	}
	if found > 0 && text == "" {
		text = wrongForm
	}
	for _, value := range r.Header["Authorization"] {
		found++
		scheme, credential, _ := strings.Cut(value, " ")
		if text = strings.TrimSpace(credential); !strings.EqualFold(scheme, "Bearer") || text == "" {
			text = wrongForm
		}
	}
	if found > 1 {
		return "", response.Invalid("header", "Authorization", "or ticket was sent more than once; a request has one credential")
	}
	return text, nil
}

// takeTickets removes the parameter "ticket" from the URL. It returns its last value, and how often it occurs. Only reads accept a
// ticket in the URL. For other methods, the parameter is removed and ignored.
func takeTickets(r *http.Request) (ticket string, count int) {
	// Most queries need no parsing. One with "%" does, because the name "ticket" can be percent-encoded.
	if q := r.URL.RawQuery; !strings.Contains(q, "ticket") && !strings.Contains(q, "%") {
		return "", 0
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	var rest []string
	for part := range strings.SplitSeq(r.URL.RawQuery, "&") {
		name, value, _ := strings.Cut(part, "=")
		if plain, err := url.QueryUnescape(name); err != nil || plain != "ticket" {
			rest = append(rest, part)
		} else if isRead {
			count++
			ticket, _ = url.QueryUnescape(value) // a wrong escape is no ticket
		}
	}
	if query := strings.Join(rest, "&"); query != r.URL.RawQuery {
		u := *r.URL
		u.RawQuery = query
		r.URL, r.RequestURI = &u, u.RequestURI()
	}
	return ticket, count
}

// looksLikeCredential reports whether a text claims to be a key or a ticket. During a transition, programs may still send what a
// node without access control ignores.
func looksLikeCredential(text string) bool {
	if accesskey.HasPrefix(text) {
		return true
	}
	t, _, err := tickets.ParseUnverified(text, new(claims))
	if err != nil {
		return false
	}
	id, _ := t.Header["kid"].(string)
	return accesskey.CheckID(id)
}

// Checks reports whether the node has access control.
func Checks(c *gin.Context) bool {
	s, _ := c.Request.Context().Value(sessionKey{}).(*session)
	return s != nil
}
