package lease

import (
	"cmp"
	"container/heap"
	"strings"

	"github.com/runlog/runlog/event"
)

// This file has the tree that orders the ready runs ([node]), and the iterator over it ([walk]). It uses these words:
//
//   - A cohort is a group of ready runs that need a slot in the same concurrency limit (concurrency_limits.go).
//   - A suspect is a run whose host has died, perhaps because of it. To find out, the leader "separates" suspects: it gives
//     each host only few of them at once (crash_loop.go).
//   - The reach of a claim says which runs it can get. Here only its field Threads matters: one thread's id, or a prefix.
//
// The trees are nested. An agent has a tree of tenants, a tenant has one of runs and cohorts, and a cohort has one of runs.

// rank is the position of a run or a tenant in the order in which claims get them. The lowest comes first. The fields are
// compared from top to bottom.
type rank struct {
	class  class
	weight int32  // of a run: minus its priority. Of a tenant: its runs on hosts. Always 0 for a run that is not ordinary
	served int64  // only of a tenant: when it last got a run, so that tenants take turns. See [turns]
	order  uint64 // the oldest run has the lowest
}

// class puts the suspects that are being separated before all other runs. Suppose that a run crashes its host after each step.
// The finished step counts as progress, so the run is no longer a suspect. If it is the oldest run, it would always get a host
// first, and its crashes would count against the other runs.
type class uint8

const (
	struck    class = iota // a suspect that was the likeliest cause of a death. It is soon cleared, or ends
	separated              // any other suspect that is being separated
	ordinary               // all other runs
)

func (r rank) compare(other rank) int {
	return cmp.Or(cmp.Compare(r.class, other.class), cmp.Compare(r.weight, other.weight), cmp.Compare(r.served, other.served), cmp.Compare(r.order, other.order))
}

func (r rank) before(other rank) bool { return r.compare(other) < 0 }

// node is an entry of a tree: a ready run, or a cohort or a tenant with a tree of its own.
//
// A claim wants the first runs among those whose thread begins with a prefix. So a tree is sorted by name, and each node knows
// the first rank below it. A search then costs the same however many runs of other threads wait. The tree is a treap (Seidel
// and Aragon, "Randomized Search Trees", 1996). A cohort stands for a range of threads, so it is also an interval tree.
type node struct {
	name, last  string // the first and the last thread of its runs. A tenant has its name in both
	rank        rank   // the lowest among its own runs
	first       rank   // the lowest rank in this subtree
	end         string // the highest last in this subtree
	left, right *node
	of          any // *offer (a ready run), *cohort or *tenant
}

func (n *node) compare(other *node) int {
	return cmp.Or(strings.Compare(n.name, other.name), cmp.Compare(n.rank.order, other.rank.order))
}

// heapPriority is the node's priority in the treap: a hash of the order, with the last steps of SplitMix64.
func (n *node) heapPriority() uint64 {
	x := (n.rank.order ^ n.rank.order>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// recount computes first and end from the node and its children. It returns the node.
func (n *node) recount() *node {
	n.first, n.end = n.rank, n.last
	for _, child := range [...]*node{n.left, n.right} {
		if child == nil {
			continue
		}
		n.end = max(n.end, child.end)
		if child.first.before(n.first) {
			n.first = child.first
		}
	}
	return n
}

// with returns the tree after adding a node.
func (n *node) with(added *node) *node {
	switch {
	case n == nil || added.heapPriority() > n.heapPriority():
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

// split divides the tree into the nodes before at, and the others.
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

// join merges two trees. All nodes of before must sort before those of after.
func join(before, after *node) *node {
	switch {
	case before == nil || after == nil:
		return cmp.Or(before, after)
	case before.heapPriority() > after.heapPriority():
		before.right = join(before.right, after)
		return before.recount()
	}
	after.left = join(before, after.left)
	return after.recount()
}

// leftmost returns the node with the lowest name.
func (n *node) leftmost() *node {
	for n.left != nil {
		n = n.left
	}
	return n
}

// each calls f with all nodes of the tree, but not with those inside cohorts and tenants.
func (n *node) each(f func(*node)) {
	for ; n != nil; n = n.right {
		n.left.each(f)
		f(n)
	}
}

// walk yields the runs or tenants of a tree whose names are within a claim's reach, the lowest rank first. The tree must not
// change meanwhile. It is a heap of the parts of the tree that were not visited yet.
type walk []walkPart

// walkPart is a subtree, or only its root.
type walkPart struct {
	*node
	rootOnly bool
	reach    *event.Reach
	in       *cohort // nil outside cohorts
}

// least returns the lowest rank in the part.
func (p walkPart) least() rank {
	if p.rootOnly {
		return p.rank
	}
	return p.first
}

func (w walk) Len() int           { return len(w) }
func (w walk) Less(i, j int) bool { return w[i].least().before(w[j].least()) }
func (w walk) Swap(i, j int)      { w[i], w[j] = w[j], w[i] }

// Push implements heap.Interface.
func (w *walk) Push(x any) { *w = append(*w, x.(walkPart)) }

// Pop implements heap.Interface.
func (w *walk) Pop() any {
	last := (*w)[len(*w)-1]
	*w = (*w)[:len(*w)-1]
	return last
}

// add lets the walk visit a subtree, with the reach and cohort of like. It skips a subtree that ends before the reach.
func (w *walk) add(like walkPart, subtree *node) {
	like.node = subtree
	if subtree != nil && subtree.end >= like.reach.Threads {
		heap.Push(w, like)
	}
}

// next returns the next tenant, or the next run whose limit has a slot. The node is nil at the end.
func (w *walk) next() walkPart {
	for w.Len() > 0 {
		p := heap.Pop(w).(walkPart)
		switch c, isCohort := p.of.(*cohort); {
		// Drop a part of a cohort whose limit has no free slot.
		case p.in != nil && p.in.full():
		case !p.rootOnly:
			w.open(p)
		// The node stands for a cohort, so go on in the cohort's own tree.
		case isCohort:
			w.add(walkPart{reach: p.reach, in: c}, c.runs)
		default:
			return p
		}
	}
	return walkPart{}
}

// open replaces a subtree by its left subtree, its root and its right subtree, as far as they can be within the reach.
func (w *walk) open(p walkPart) {
	wanted := p.reach.Threads
	w.add(p, p.left)
	// The root's name sorts after all names within the reach. So do the names in its right subtree, and both are dropped.
	if p.name > wanted && (p.reach.OneThread || !strings.HasPrefix(p.name, wanted)) {
		return
	}
	w.add(p, p.right)
	p.rootOnly = true
	if p.last >= wanted {
		heap.Push(w, p)
	}
}
