package access

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// permission is a set of grants. A request needs a grant in each permission of its caller: see [Caller].
type permission []event.Grant

// everything is the permission of a root key.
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

// followsThreads reports whether a prefix with the verb also covers the runs of its threads, whatever their ids are.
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

// epoch returns the epoch at which the permission writes to a run. It returns false if there is no limit: then another
// grant also covers the run. thread is the run's thread, or empty if it is not known.
func (p permission) epoch(id event.RunID, thread event.ThreadID) (epoch event.Epoch, limited bool) {
	for i := range p {
		g := &p[i]
		switch {
		case !allows(g, event.MayWrite):
		case g.Epoch != nil:
			if g.Run == id {
				epoch, limited = max(epoch, *g.Epoch), true
			}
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
			continue
		}
		object := string(g.Thread) + string(g.Run) + string(g.Stream)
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

// common returns the prefixes that both lists cover.
func common(a, b []string) (both []string) {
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
