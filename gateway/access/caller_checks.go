package access

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// This file has the checks that handlers call, such as whether the caller may read a run. A check is named after its
// object (Run, Thread, Stream), and returns nil if the caller may use it. The file also derives from the grants what
// a list may show, and the prefix and the idempotency scope of a new run's id.
//
// A grant allows verbs (read, write, create, delete, ...) on one run, thread or stream, or on all ids with a prefix. A
// permission is the set of grants of one key or ticket. The errors named lacks... are 403 responses.

// Caller is who sent a request, and what this credential allows. A nil Caller is one on a node without access control:
// it may do everything.
type Caller struct {
	// Key is the id of the key, or of the key that signed the ticket. It is empty for a caller without a credential.
	Key event.KeyID
	// Ticket says that the credential is a ticket. Subject is the ticket's claim sub, for the audit log.
	Ticket  bool
	Subject string
	// Node is the id of a node that showed its certificate and has no other credential.
	Node    string
	Expires time.Time // zero: never

	root         bool        // the key is a root key: it is in the node's own files, and may do everything
	created      bool        // the key was created by a key that is no root key
	hasWakeToken bool        // the credential is a wake token, which a subscription to streams sends to its consumer
	generated    event.RunID // the id that the node has chosen for the request's new run: see Generated
	fixed        fixedValues // the values that the grants prescribe for the request's new run: see FixRun
	// permissions has the grants of the ticket, of its key and of the key's creator. Each set must allow a request.
	permissions []permission
	checker     *Checker
}

// all reports whether every permission of the caller fulfils a condition. A caller without permissions may do nothing.
func (c *Caller) all(is func(permission) bool) bool {
	for _, p := range c.permissions {
		if !is(p) {
			return false
		}
	}
	return len(c.permissions) > 0
}

// Root reports whether the credential is a root key.
func (c *Caller) Root() bool { return c == nil || c.root && !c.Ticket }

// Grants returns the grants of the credential itself.
func (c *Caller) Grants() []event.Grant {
	if len(c.permissions) == 0 {
		return nil
	}
	return c.permissions[0]
}

// Whole checks a verb that applies to the whole cluster, such as the right to manage keys. Such a verb has no object, so any
// grant with it is enough. Whole returns nil if the caller has it.
func (c *Caller) Whole(verb event.Verb) error {
	if c == nil {
		return nil
	}
	if verb == event.MayKeys && c.Ticket {
		return errNeedsKey // a ticket must not create access that lasts longer
	}
	// The right to manage keys is passed on only once: a key that a non-root key has created cannot manage keys,
	// whatever its grants say.
	if verb == event.MayKeys && c.created || !c.all(func(p permission) bool { return p.whole(verb) }) {
		return lacksWhole(verb)
	}
	return nil
}

// Some checks that the caller has the verb in any grant, whatever that grant covers. It rejects a request before its body is
// read, when the object is not known yet.
func (c *Caller) Some(verb event.Verb) error {
	if c == nil || c.all(func(p permission) bool { return p.whole(verb) }) {
		return nil
	}
	return lacksWhole(verb)
}

// Thread checks a thread, with the runs in it.
func (c *Caller) Thread(verb event.Verb, id event.ThreadID) error {
	if c == nil || c.all(func(p permission) bool { return p.thread(verb, id) }) {
		return nil
	}
	return lacksThread(verb, id)
}

// Stream checks a plain stream.
func (c *Caller) Stream(verb event.Verb, name event.StreamName) error {
	if c == nil || c.all(func(p permission) bool { return p.stream(verb, name) }) {
		return nil
	}
	return lacksStream(verb, name)
}

// ID checks something that only a prefix covers: a lock, a subscription, or the id of a new run.
func (c *Caller) ID(verb event.Verb, id string) error {
	if c == nil || c.all(func(p permission) bool { return p.id(verb, id) }) {
		return nil
	}
	return lacksPrefix(verb, id)
}

// Run checks a run. If only a grant for its thread can cover the run, Run looks up that thread. A caller without that
// grant gets the same error, after the same steps, as for a run that does not exist. So it cannot probe for ids.
func (c *Caller) Run(ctx context.Context, verb event.Verb, id event.RunID) error {
	if c == nil || c.all(func(p permission) bool { return p.run(verb, id) }) {
		return nil
	}
	// Some permission does not cover the run's own id. It can still cover the run's thread: with a grant that names a
	// thread, or, for read and create, with a prefix. If it has no such grant, the lookup cannot help.
	mayCoverByThread := func(p permission) bool {
		return p.anyThread(verb) || followsThreads(verb) && p.prefixes(verb) != nil
	}
	if !c.all(func(p permission) bool { return p.run(verb, id) || mayCoverByThread(p) }) {
		return lacksRun(verb, id)
	}
	_, err := c.findThread(ctx, id, func(thread event.ThreadID) bool { return Allows(c)(verb, id, thread) })
	// The run is missing, or its thread is not covered. A caller with grants for threads gets "not found" in both cases.
	// A caller that relies on a prefix gets "forbidden" in both cases.
	if errors.Is(err, event.ErrRunNotFound) && !c.all(func(p permission) bool { return p.run(verb, id) || p.anyThread(verb) }) {
		return lacksRun(verb, id)
	}
	return err
}

// EarlierRun checks that the caller may read the step records of a run whose steps its own run continues. Unlike
// [Caller.Run], it does not hide that the run exists: a host would take that for the loss of its own run.
func (c *Caller) EarlierRun(ctx context.Context, id event.RunID) error {
	err := c.Run(ctx, event.MayWrite, id)
	if errors.Is(err, event.ErrRunNotFound) {
		return lacksRun(event.MayWrite, id)
	}
	return err
}

// findThread returns the thread of a run. If the run does not exist or its thread is not accepted, the error is
// event.ErrRunNotFound.
func (c *Caller) findThread(ctx context.Context, id event.RunID, accept func(event.ThreadID) bool) (event.ThreadID, error) {
	node := c.checker.node.Load()
	if node == nil || node.FindThread == nil {
		return "", response.ErrUnavailable
	}
	return node.FindThread(ctx, id, accept)
}

// ThreadOf checks that the caller has the verb for the whole thread of a run. A grant for that one run is not enough.
func (c *Caller) ThreadOf(ctx context.Context, verb event.Verb, id event.RunID) error {
	if c == nil || c.all(func(p permission) bool { return p.id(verb, "") }) {
		return nil // the empty prefix covers all threads, so no lookup is needed
	}
	if !c.all(func(p permission) bool { return p.anyThread(verb) || len(p.prefixes(verb)) > 0 }) {
		return lacksThread(verb, event.ThreadID(id)) // the thread was not looked up, so the error has the run's id
	}
	_, err := c.findThread(ctx, id, func(thread event.ThreadID) bool { return c.Thread(verb, thread) == nil })
	return err
}

// Everything reports whether the caller has the verb for all ids.
func (c *Caller) Everything(verb event.Verb) bool { return c.ID(verb, "") == nil }

// Prefixes returns the id prefixes that the caller covers with a verb, for lists. If it covers everything, the result is
// a single empty prefix. If it covers none, the error says so.
func (c *Caller) Prefixes(verb event.Verb) ([]string, error) {
	// Intersect the prefixes of all permissions, beginning with the prefix that covers everything.
	common := []string{""}
	if c == nil {
		return common, nil
	}
	for _, p := range c.permissions {
		common = intersectPrefixes(common, p.prefixes(verb))
	}
	if len(common) == 0 || len(c.permissions) == 0 {
		return nil, lacks(event.Grant{Prefix: new(string)}, verb)
	}
	return common, nil
}

// List returns which ids with a prefix the caller may see in a list. longest is the longest prefix that all of them share,
// and visible tests one id. visible is nil if the caller may see none.
func (c *Caller) List(prefix string) (longest string, visible func(id string) bool, err error) {
	covered, err := c.Prefixes(event.MayRead)
	if err != nil {
		return "", nil, err
	}
	covered = intersectPrefixes(covered, []string{prefix})
	if len(covered) == 0 {
		return prefix, nil, nil
	}
	longest = covered[0]
	for _, p := range covered {
		for !strings.HasPrefix(p, longest) {
			longest = longest[:len(longest)-1]
		}
	}
	return longest, func(id string) bool {
		return slices.ContainsFunc(covered, func(p string) bool { return strings.HasPrefix(id, p) })
	}, nil
}

// RunPrefix returns the prefix for the id that the node generates for a new run. It is the tenant of the thread, or else
// that of the caller. If the caller's grants cover only a longer prefix, it is that prefix. A tenant is the part of an id up
// to and including its first ":".
func (c *Caller) RunPrefix(thread event.ThreadID) string {
	if c == nil {
		return ""
	}
	best := event.Tenant(thread)
	prefixes, _ := c.Prefixes(event.MayCreate) // none: then the thread's grant counts
	for _, p := range prefixes {
		// Without a thread, the first granted prefix is used. With one, it is the longest granted prefix of the thread's id.
		// For example, the thread acme:user-7/chat and the grant acme:user-7/ give acme:user-7/.
		if thread == "" {
			best = p
			break
		}
		if len(p) > len(best) && strings.HasPrefix(string(thread), p) {
			best = p
		}
	}
	return best
}

// Generated records that the node, and not the caller, has chosen the id of the request's new run. The caller then needs
// only a grant for the run's thread, and none for this id.
func (c *Caller) Generated(id event.RunID) {
	if c != nil {
		c.generated = id
	}
}

// KeyScope returns the namespace of the caller's Idempotency-Keys for new runs in a thread. Normally all callers of a
// tenant share one. A ticket without write gets one for its thread, so that a frontend cannot use the keys of its
// backend. The result must stay stable, because run ids are derived from it.
func (c *Caller) KeyScope(thread event.ThreadID) string {
	switch {
	// There is no access control. The id of the run gets no prefix (see RunPrefix), so the scope names the tenant.
	case c == nil:
		return "tenant " + event.Tenant(thread)
	// A ticket that may not write the thread. If the request names no thread, the prefix of the new run's id is tested.
	case c.Ticket && c.Thread(event.MayWrite, cmp.Or(thread, event.ThreadID(c.RunPrefix("")))) != nil:
		return "thread " + string(thread)
	}
	return "prefix" // RunPrefix has already put the tenant into the id, so a constant is enough
}

// Joins checks that the caller may add a node with this id. A node may add itself with its certificate.
func (c *Caller) Joins(node string) error {
	if c != nil && c.Node != "" && c.Node == node {
		return nil
	}
	return c.Whole(event.MayOperate)
}

// Write checks a write to a run. A grant for a run can be limited to one epoch, so that it is useless once another host
// has acquired the run. Write then returns this epoch, and the command must use it. Otherwise epoch is nil.
func (c *Caller) Write(ctx context.Context, id event.RunID) (epoch *event.Epoch, err error) {
	if c == nil {
		return nil, nil
	}
	if err := c.Run(ctx, event.MayWrite, id); err != nil {
		return nil, err
	}
	for _, p := range c.permissions {
		// First ask without the run's thread. Look that up only if a grant for it could lift the limit.
		e, limited := p.epoch(id, "")
		if limited && p.anyThread(event.MayWrite) {
			thread, err := c.findThread(ctx, id, func(event.ThreadID) bool { return true })
			if err != nil {
				return nil, err
			}
			e, limited = p.epoch(id, thread)
		}
		switch {
		case !limited:
		case epoch != nil && *epoch != e:
			return nil, lacksRun(event.MayWrite, id) // the ticket and its key prescribe different epochs
		default:
			epoch = &e
		}
	}
	return epoch, nil
}
