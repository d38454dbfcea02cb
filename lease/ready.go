package lease

import (
	"cmp"
	"container/heap"
	"strings"

	"github.com/runlog/runlog/event"
)

// node is an entry of a tree of ready runs: a run, or a cohort with a tree of its own.
//
// A claim wants the oldest runs among those whose thread begins with a prefix. So the tree is sorted by thread, and each
// node knows the oldest run below it. A search then costs the same however many runs of other threads wait. The tree is a
// treap (Seidel and Aragon, "Randomized Search Trees", 1996).
type node struct {
	name        string // the run's thread, or the cohort's tenant
	order       uint64 // of the run, or of the cohort's oldest run
	oldest      uint64 // the lowest order in this subtree
	left, right *node
	offer       *offer  // either this is set,
	cohort      *cohort // or this
}

func (n *node) compare(other *node) int {
	return cmp.Or(strings.Compare(n.name, other.name), cmp.Compare(n.order, other.order))
}

// priority is a hash of the order, with the last steps of SplitMix64.
func (n *node) priority() uint64 {
	x := (n.order ^ n.order>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (n *node) recount() *node {
	n.oldest = n.order
	for _, child := range [...]*node{n.left, n.right} {
		if child != nil {
			n.oldest = min(n.oldest, child.oldest)
		}
	}
	return n
}

// with returns the tree after adding a node.
func (n *node) with(added *node) *node {
	switch {
	case n == nil || added.priority() > n.priority():
		added.left, added.right = n.split(added)
		return added.recount()
	case added.compare(n) < 0:
		n.left = n.left.with(added)
	default:
		n.right = n.right.with(added)
	}
	return n.recount()
}

// without returns the tree after removing one of its nodes.
func (n *node) without(removed *node) *node {
	switch {
	case n == removed:
		rest := join(n.left, n.right)
		n.left, n.right = nil, nil
		return rest
	case removed.compare(n) < 0:
		n.left = n.left.without(removed)
	default:
		n.right = n.right.without(removed)
	}
	return n.recount()
}

func (n *node) split(at *node) (before, after *node) {
	switch {
	case n == nil:
		return nil, nil
	case n.compare(at) < 0:
		n.right, after = n.right.split(at)
		return n.recount(), after
	}
	before, n.left = n.left.split(at)
	return before, n.recount()
}

func join(before, after *node) *node {
	switch {
	case before == nil || after == nil:
		return cmp.Or(before, after)
	case before.priority() > after.priority():
		before.right = join(before.right, after)
		return before.recount()
	}
	after.left = join(before, after.left)
	return after.recount()
}

// each calls f with all nodes of the tree, but not with those inside cohorts.
func (n *node) each(f func(*node)) {
	for ; n != nil; n = n.right {
		n.left.each(f)
		f(n)
	}
}

// search yields the runs of a tree that are within the reach of a claim, the oldest first. The tree must not change
// meanwhile. It is a heap of the parts of the tree that were not looked at yet.
type search []part

// part is a subtree, or only its root.
type part struct {
	*node
	rootOnly bool
	reach    *event.Reach
	in       *cohort // nil in the outer tree
	tenant   bool    // it is only for cohorts whose name is the reach's tenant
}

func (p part) least() uint64 {
	if p.rootOnly {
		return p.order
	}
	return p.oldest
}

func (s search) Len() int           { return len(s) }
func (s search) Less(i, j int) bool { return s[i].least() < s[j].least() }
func (s search) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }

// Push implements heap.Interface.
func (s *search) Push(x any) { *s = append(*s, x.(part)) }

// Pop implements heap.Interface.
func (s *search) Pop() any {
	last := (*s)[len(*s)-1]
	*s = (*s)[:len(*s)-1]
	return last
}

func newSearch(root *node, reach []event.Reach) *search {
	s := new(search)
	for i := range reach {
		s.add(part{reach: &reach[i]}, root)
		if r := reach[i].Threads; r != event.Tenant(r) || reach[i].OneThread {
			s.add(part{reach: &reach[i], tenant: true}, root)
		}
	}
	return s
}

func (s *search) add(like part, subtree *node) {
	if like.node = subtree; subtree != nil {
		heap.Push(s, like)
	}
}

// next returns the next run that is not promised to a claim and whose limit has a place, or nil.
func (s *search) next() *offer {
	for s.Len() > 0 {
		switch p := heap.Pop(s).(part); {
		case p.in != nil && p.in.full():
		case !p.rootOnly:
			s.open(p)
		case p.cohort != nil:
			s.add(part{reach: p.reach, in: p.cohort}, p.cohort.runs)
		case p.offer.promised == nil && p.reach.Covers(event.ThreadID(p.name), p.offer.item.id):
			return p.offer
		}
	}
	return nil
}

// open replaces a subtree by those of its three parts that can have what is wanted.
func (s *search) open(p part) {
	wanted, exactly := p.reach.Threads, p.reach.OneThread
	if p.tenant {
		wanted, exactly = event.Tenant(wanted), true
	}
	inside := p.name == wanted || !exactly && strings.HasPrefix(p.name, wanted)
	if inside || p.name > wanted {
		s.add(p, p.left)
	}
	if inside || p.name < wanted {
		s.add(p, p.right)
	}
	if p.rootOnly = true; inside {
		heap.Push(s, p)
	}
}
