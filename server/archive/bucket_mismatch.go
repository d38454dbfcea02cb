package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/bucket"
)

// All nodes must use the same bucket, and this file checks that: when the archive is switched on, when a node joins, and after
// a node's start. The cluster's folder has an owner object, into which each leader writes a random token (bucket_owner.go). Nodes
// see the same bucket if they read the same owner object. Their URLs do not decide it: one path can name a different directory on
// each machine, and one bucket can have several addresses.

const (
	// ownerReadWithin limits a read of the owner object, and checkWithin a whole check that a client waits for.
	ownerReadWithin = 4 * time.Second
	checkWithin     = 9 * time.Second

	reasonNoStore = "it was started without --archive"
)

// bucketView is what a node sees of a cluster's owner object.
type bucketView struct {
	URL   string `json:"url"`   // empty: the node has no bucket
	Owner []byte `json:"owner"` // nil: the object does not exist, or cannot be read
	// Error says why the object cannot be read. Rejected is set if a retry does not help.
	Error    string `json:"error,omitempty"`
	Rejected bool   `json:"rejected,omitempty"`

	node string
}

// readView reads the owner object of a cluster.
func (n *node) readView(ctx context.Context, cluster string) bucketView {
	if n.Store == nil {
		return bucketView{}
	}
	owner, err := readOwner(ctx, bucket.Sub(n.Store, cluster))
	v := bucketView{URL: n.Store.String(), Owner: owner}
	if err != nil {
		v.Error, v.Rejected = err.Error(), errors.Is(err, bucket.ErrDenied) || errors.Is(err, bucket.ErrNoBucket)
	}
	return v
}

// findFolder reads the owner object until it succeeds, as soon as the cluster has packs of its own. The cluster checks a node
// only when the archive is switched on, and when the node joins. Without this check, a follower that is restarted with a wrong
// location or wrong credentials would look healthy until somebody reads an old run from it.
//
// While the problem lasts, it is stored in n.misplaced, from which the archive's status reports it.
func (n *node) findFolder(ctx context.Context) {
	defer n.misplaced.Store(nil)
	if n.await(ctx, hasOwnPacks) != nil {
		return
	}
	for retry := n.backoff(maxCheckPause); ctx.Err() == nil; {
		var problem error
		switch v := n.readView(ctx, n.State.ClusterID()); {
		case v.Owner != nil:
			return
		case v.Error == "":
			// The bucket works, but has no owner object. So this node looks at the wrong location.
			problem = &event.ArchiveMismatch{Node: n.ID, Reason: fmt.Sprintf("it does not find %s/%s/%s", v.URL, n.State.ClusterID(), ownerKey)}
		case v.Rejected:
			// The credentials are wrong, or the bucket does not exist.
			problem = fmt.Errorf("%w: node %s: %s", event.ErrArchiveUnavailable, n.ID, v.Error)
		default: // the leader reports a bucket that is down
			n.pauseUntil(ctx, retry.After(event.ErrArchiveUnavailable))
			continue
		}
		if n.misplaced.Swap(&problem) == nil {
			n.logger.Error("this node cannot read archived runs: check its --archive", "error", problem)
		}
		n.pauseUntil(ctx, retry.After(problem))
	}
}

// hasOwnPacks reports whether the cluster has written packs, which are the objects with archived runs. Then it has also written
// the owner object. Inherited packs do not count: an earlier cluster has written them, from which this one was restored.
func hasOwnPacks(s *fsm.ArchiveState) bool { return s.Packs > s.InheritedPacks }

// checkMembers returns an error unless the bucket works and all members that respond see it. If the folder has no owner
// object, it writes one. If the archive is still off, it also tries each kind of request that the archive needs. A member that
// is down is not checked. That loses no data, because a node verifies each pack before it drops its local copy of a run.
func (l *leader) checkMembers(ctx context.Context) error {
	if l.Store == nil {
		return &event.ArchiveMismatch{Node: l.ID, Reason: reasonNoStore}
	}
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	peers, err := l.Log.Peers()
	if err != nil {
		return err
	}
	return l.owner.lock.do(ctx, func() error {
		found, err := readOwner(ctx, l.folder)
		if err == nil {
			err = l.compareViews(found, l.views(ctx, peers))
		}
		// After a conflict, the folder may belong to another cluster, so nothing must be written to it. The check ends here, but
		// passes, because err is nil. The status shows the conflict when the archive is on.
		if err != nil || l.conflictWith(ctx, found) != nil {
			return err
		}
		// Two different empty buckets look the same. So write the owner object, and compare the views again.
		if found == nil {
			if err = l.replaceOwner(ctx, nil); err == nil {
				err = l.compareViews(l.owner.object(), l.views(ctx, peers))
			}
		}
		if err != nil || l.State.Archive().Enabled { // if it is on, the status shows what fails
			return err
		}
		// Try each kind of request. If the time of the check has run out meanwhile, only a rejection by the bucket counts.
		if err := bucket.Try(ctx, l.folder, trialKey(l.ID)); ctx.Err() == nil || bucket.Refused(err) {
			return err
		}
		return nil // a bucket that is only slow can be used
	})
}

// checkNew returns an error unless the nodes at these addresses see the leader's bucket.
func (l *leader) checkNew(ctx context.Context, nodes map[string]string) error {
	if l.Store == nil {
		return nil // there are no packs. The cluster may have got the setting from a backup
	}
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	found, err := readOwner(ctx, l.folder)
	views := l.views(ctx, nodes)
	if err != nil {
		// It must be possible to replace a node while the bucket is down. Then the URL is all that can be compared.
		if !slices.ContainsFunc(views, func(v bucketView) bool { return v.URL != l.Store.String() }) {
			return nil
		}
		return err
	}
	if err = l.compareViews(found, views); err != nil {
		// The leader can have replaced the owner object between its own read and those of the nodes. That is no mismatch.
		if again, _ := readOwner(ctx, l.folder); !bytes.Equal(found, again) {
			return errors.New("the owner object has changed during the check")
		}
	}
	return err
}

// views returns the views of the nodes that respond, sorted by their ids.
func (l *leader) views(ctx context.Context, nodes map[string]string) (views []bucketView) {
	ctx, cancel := context.WithTimeout(ctx, ownerReadWithin+time.Second/2)
	defer cancel()
	var mu sync.Mutex
	var requests sync.WaitGroup
	for id, addr := range nodes {
		requests.Go(func() {
			reply, err := roundTrip(ctx, request{Owner: l.cluster}, func(ctx context.Context, body []byte) ([]byte, error) {
				return l.Log.Ask(ctx, addr, body)
			})
			if err == nil && reply.View != nil {
				reply.View.node = id
				mu.Lock()
				defer mu.Unlock()
				views = append(views, *reply.View)
			}
		})
	}
	requests.Wait()
	slices.SortFunc(views, func(a, b bucketView) int { return cmp.Compare(a.node, b.node) })
	return views
}

// compareViews returns an error unless all views show the owner object that the leader has read.
func (l *leader) compareViews(owner []byte, views []bucketView) error {
	url := l.Store.String()
	var differing []bucketView
	var failure error
	for _, v := range views {
		switch {
		case v.URL == "":
			return &event.ArchiveMismatch{Node: v.node, Reason: reasonNoStore}
		case v.Rejected || v.Error != "" && v.URL != url:
			// The node cannot read the object. The reason is permanent, or the node has another URL than the leader.
			return &event.ArchiveMismatch{Node: v.node, Reason: v.Error}
		case v.Error != "":
			// The node has the leader's URL, and its error may pass. This fails the check, but proves no mismatch.
			failure = fmt.Errorf("node %s: %s", v.node, v.Error)
		case !bytes.Equal(v.Owner, owner):
			differing = append(differing, v)
		}
	}
	if len(differing) == 0 {
		return failure
	}
	// Some nodes read another owner object. Choose the node that the error names: the first of them, or the leader itself.
	outlier, majority := differing[0], bucketView{node: l.ID, URL: url}
	if outlier.URL == url {
		reason := fmt.Sprintf("it finds other content in %s than node %s. All nodes must share this location", url, l.ID)
		return &event.ArchiveMismatch{Node: outlier.node, Reason: reason}
	}
	if len(differing) > 1 && !slices.ContainsFunc(views, func(v bucketView) bool { return v.URL != outlier.URL }) {
		outlier, majority = majority, outlier // all others agree, so the leader is wrong
	}
	return &event.ArchiveMismatch{Node: outlier.node, Reason: fmt.Sprintf("it uses %s, and node %s uses %s", outlier.URL, majority.node, majority.URL)}
}
