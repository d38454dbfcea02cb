package access

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// permission is the set of grants of one access key, or of one ticket, which is a short-lived credential with a part of a key's
// rights. A caller can have several permissions, and a request needs a grant in each of them: see [Caller].
//
// A grant has verbs (May), and at most one object: a Run, a Thread, a Stream, or all ids with a Prefix. The verbs read,
// write, create and delete apply to this object. The other verbs apply to the whole cluster, which Verb.Whole reports.
// A grant for a run can also have an Epoch, which is then the only epoch at which it writes.
type permission []event.Grant

// everything is the permission of a root key. Its prefix is empty, and so covers all ids.
var everything = permission{
	{May: []event.Verb{event.MayRead, event.MayWrite, event.MayCreate, event.MayDelete}, Prefix: new(string)},
	{May: []event.Verb{event.MayKeys, event.MayObserve, event.MayBackup, event.MayOperate}},
}

// allows reports whether a grant has the verb. A grant with an epoch can only read and write.
func allows(g *event.Grant, verb event.Verb) bool {
	if g.Epoch != nil && verb != event.MayRead && verb != event.MayWrite {
		return false
	}
	if slices.Contains(g.May, verb) {
		return true
	}
	// Each verb for objects, such as write, includes read.
	return verb == event.MayRead && slices.ContainsFunc(g.May, func(v event.Verb) bool { return !v.Whole() })
}

// has reports whether any grant that covers the object allows the verb.
func (p permission) has(verb event.Verb, covers func(*event.Grant) bool) bool {
	for i := range p {
		if allows(&p[i], verb) && covers(&p[i]) {
			return true
		}
	}
	return false
}

// whole reports whether any grant has the verb, whatever it covers.
func (p permission) whole(verb event.Verb) bool {
	return p.has(verb, func(*event.Grant) bool { return true })
}

// id reports whether a prefix grant covers an id: that of a run, thread, stream, lock or subscription.
func (p permission) id(verb event.Verb, id string) bool {
	return p.has(verb, func(g *event.Grant) bool { return g.Prefix != nil && strings.HasPrefix(id, *g.Prefix) })
}

func (p permission) thread(verb event.Verb, id event.ThreadID) bool {
	return p.id(verb, string(id)) || p.has(verb, func(g *event.Grant) bool { return g.Thread != "" && g.Thread == id })
}

func (p permission) stream(verb event.Verb, name event.StreamName) bool {
	return p.id(verb, string(name)) || p.has(verb, func(g *event.Grant) bool { return g.Stream != "" && g.Stream == name })
}

// run reports whether a grant covers a run by the run's own id, not through its thread.
func (p permission) run(verb event.Verb, id event.RunID) bool {
	return p.id(verb, string(id)) || p.has(verb, func(g *event.Grant) bool { return g.Run != "" && g.Run == id })
}

// followsThreads reports whether a prefix with the verb also covers the runs of its threads, whatever their ids are. For
// example, the run acme:run-1 is in the thread acme:user-7/chat. A grant for the prefix acme:user-7/ can read this run,
// but cannot append to it.
func followsThreads(verb event.Verb) bool { return verb == event.MayRead || verb == event.MayCreate }

// inThread reports whether a grant covers all runs of a thread.
func (p permission) inThread(verb event.Verb, thread event.ThreadID) bool {
	if followsThreads(verb) {
		return p.thread(verb, thread)
	}
	return p.has(verb, func(g *event.Grant) bool { return g.Thread != "" && g.Thread == thread })
}

// anyThread reports whether a grant with the verb names a thread.
func (p permission) anyThread(verb event.Verb) bool {
	return p.has(verb, func(g *event.Grant) bool { return g.Thread != "" })
}

// epoch returns the only epoch at which the permission may write to a run. limited is false if there is no such limit. thread
// is the run's thread, or empty if it is not known.
func (p permission) epoch(id event.RunID, thread event.ThreadID) (epoch event.Epoch, limited bool) {
	for i := range p {
		g := &p[i]
		switch {
		case !allows(g, event.MayWrite):
		// A grant with an epoch. If several name this run, the highest epoch counts.
		case g.Epoch != nil:
			if g.Run == id {
				epoch, limited = max(epoch, *g.Epoch), true
			}
		// A grant without an epoch covers the run by a prefix, by its id or by its thread. It lifts the limit of the others.
		case g.Prefix != nil && strings.HasPrefix(string(id), *g.Prefix), g.Run != "" && g.Run == id, g.Thread != "" && g.Thread == thread:
			return 0, false
		}
	}
	return epoch, limited
}

// prefixes returns the prefixes that the permission covers with the verb.
func (p permission) prefixes(verb event.Verb) (list []string) {
	for i := range p {
		if p[i].Prefix != nil && allows(&p[i], verb) {
			list = append(list, *p[i].Prefix)
		}
	}
	return list
}

// tenant returns the tenant of all objects that the permission covers, or "" if they have no common one.
func (p permission) tenant() (only string) {
	for i := range p {
		g := &p[i]
		if g.May[0].Whole() {
			continue // a grant for the whole cluster has no object
		}
		object := string(g.Thread) + string(g.Run) + string(g.Stream) // at most one of them is set
		if g.Prefix != nil {
			object = *g.Prefix
		}
		tenant := event.Tenant(object)
		if tenant == "" || only != "" && only != tenant {
			return ""
		}
		only = tenant
	}
	return only
}

// intersectPrefixes returns the intersection of two lists of prefixes. For example, "acme:" and "acme:user-7/" give "acme:user-7/".
func intersectPrefixes(a, b []string) (both []string) {
	for _, x := range a {
		for _, y := range b {
			switch {
			case strings.HasPrefix(x, y):
				both = append(both, x)
			case strings.HasPrefix(y, x):
				both = append(both, y)
			}
		}
	}
	return both
}
