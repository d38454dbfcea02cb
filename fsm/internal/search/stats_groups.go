package search

import (
	"bytes"
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/projection"
)

// groups divides the runs of a request by a value. It is nil if the request has no groups.
type groups struct {
	by     event.Grouping
	scan   *scan
	allows reads.Allows
	values *inheritedValues // for the groups by agent and by metadata

	byKey map[groupKey]*group
	rest  *group // nil while byKey has room
	bytes int    // the estimated size of the groups in a response
	// textBytes is the part of bytes that counts the messages and steps of causes.
	textBytes int
}

// groupBytes is about the size of a group in a response, without its texts.
const groupBytes = 256

type groupKey struct {
	value     optionalText
	exception string
}

type group struct {
	subtotal
	cause *causeDetails // only for [event.ByCause]
}

func newGroups(by event.Grouping, sc *scan, allows reads.Allows) *groups {
	if by == "" {
		return nil
	}
	all := &groups{by: by, scan: sc, allows: allows, byKey: make(map[groupKey]*group)}
	if name, isMetadata := by.MetadataName(); isMetadata {
		all.values = newInheritedValues(sc, allows, labelReader(name))
	} else if by == event.ByAgent {
		all.values = newInheritedValues(sc, allows, agentOf)
	}
	return all
}

// of returns the subtotal for a run, or nil if it belongs to no group.
func (all *groups) of(ctx context.Context, r *foundRun, thread []byte, tally *projection.Tally) (*subtotal, error) {
	switch {
	case all == nil:
		return nil, nil
	case all.by == event.ByCause:
		return all.ofCause(ctx, r, tally)
	case all.by == event.ByTenant:
		var key groupKey
		if tenant, _, hasTenant := bytes.Cut(thread, []byte(":")); hasTenant {
			key.value = optionalText{string(tenant), true}
		}
		return &all.find(key).subtotal, nil
	case all.by == event.ByAgent && r.head.Run == nil && rowDecidesAgent(tally, thread):
		return &all.find(groupKey{value: optionalText{string(tally.Agent), tally.Agent != ""}}).subtotal, nil
	}
	value, err := all.values.of(ctx, r)
	return &all.find(groupKey{value: value}).subtotal, err
}

// rowDecidesAgent reports whether a run cannot inherit an agent. Its head, which costs many times its row, is then not needed.
// A retry gets its agent when it is created.
func rowDecidesAgent(tally *projection.Tally, thread []byte) bool {
	return tally.Agent != "" || !tally.Resumes() && !childrun.IsCallThread(event.ThreadID(thread))
}

// size estimates the bytes of the groups in a response.
func (all *groups) size() int {
	if all == nil {
		return 0
	}
	return all.bytes
}

func (all *groups) find(key groupKey) *group {
	g := all.byKey[key]
	switch {
	case g != nil:
	case len(all.byKey) < event.MaxGroups:
		g = new(group)
		all.byKey[key] = g
		all.bytes += groupBytes + len(key.value.text) + len(key.exception)
	case all.rest == nil:
		g = new(group)
		all.rest = g
	default:
		g = all.rest
	}
	return g
}

// addTo gives the statistics their groups.
func (all *groups) addTo(stats *event.Stats, pricing *pricing) {
	if all == nil {
		return
	}
	list := make([]event.GroupStats, 0, len(all.byKey)+1)
	for key, g := range all.byKey { // sorted below
		out := g.result(pricing)
		if out.Exception = key.exception; key.value.isSet {
			out.Value = &key.value.text
		}
		if all.by == event.ByCause {
			out.Cause = event.CauseOf(key.value.text, key.exception)
		}
		list = append(list, out)
	}
	if all.rest != nil {
		out := all.rest.result(pricing)
		out.Rest = true
		list = append(list, out)
	}
	slices.SortFunc(list, all.by.Compare)
	stats.Groups, stats.GroupsComplete = list, new(all.rest == nil)
}

func (g *group) result(pricing *pricing) event.GroupStats {
	out := event.GroupStats{Subtotal: g.subtotal.result(pricing)}
	if g.cause != nil {
		g.cause.addTo(&out)
	}
	return out
}
