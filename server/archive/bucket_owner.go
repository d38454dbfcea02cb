package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A cluster writes to the folder in the bucket that has its id. Two clusters have the same id if one was started from copies of
// the other's disks, and each would then delete the other's objects. So each leader claims the folder: it commits a random token
// to the Raft log, and then writes that token to the folder's owner object. A cluster that finds a token that it has not committed
// (fsm.ArchiveState.Knows) knows that there is another cluster. That is a conflict, and the cluster stops writing. An operator can
// end the conflict with a take-over, which deletes the other cluster's backup.
//
// The folder has packs (objects with the events of ended runs), their tables, and the continuous backup, which a shipper uploads.

var (
	// errConflict means that the folder may belong to another cluster. Only an operator can decide this.
	errConflict = errors.New("nothing is written or deleted")
	// errNotOwner means that the owner object no longer has this leader's token.
	errNotOwner = errors.New("the owner object was replaced")
	// errNoResponse means that a read of the owner object hangs.
	errNoResponse = errors.New("did not respond")
)

// owner is the state of this leader's ownership of the cluster's folder.
type owner struct {
	lock  contextLock            // is held while the object is examined and replaced
	token atomic.Pointer[string] // committed in this term. nil: none yet
	// takenFrom is the content that an operator has allowed to replace, if takingOver is set. The permission ends with the
	// commit of the token, but writing the object can fail after that.
	takenFrom  []byte
	takingOver bool
	// locked is the content of an owner object that an earlier leader has written, and that the bucket does not let this
	// leader replace. nil: there is none.
	locked atomic.Pointer[[]byte]
}

// object returns the content of the owner object while this leader is the owner, or nil before it has a token.
func (o *owner) object() []byte {
	if token := o.token.Load(); token != nil {
		return []byte(*token + "\n")
	}
	return nil
}

// tokenIn returns the token in the content of an owner object.
func tokenIn(object []byte) string { return string(bytes.TrimSpace(object)) }

// readOwner returns the content of the owner object, or nil if it does not exist.
func readOwner(ctx context.Context, folder bucket.Store) ([]byte, error) {
	reading, cancel := context.WithTimeout(ctx, ownerReadWithin)
	defer cancel()
	object, err := bucket.Read(reading, folder, ownerKey, 0, bucket.ToEnd)
	switch {
	case errors.Is(err, bucket.ErrNotFound):
		return nil, nil
	case err != nil && reading.Err() != nil && ctx.Err() == nil:
		return nil, fmt.Errorf("%s %w within %s", folder, errNoResponse, ownerReadWithin)
	}
	return object, err
}

// claim makes this leader the owner of the folder, and finds the log index at which shipper continues the backup.
func (l *leader) claim(ctx context.Context, shipper *backup.Shipper) error {
	return l.owner.lock.do(ctx, func() error {
		found, err := readOwner(ctx, l.folder)
		// The folder looks empty. Before the leader writes to it, it asks the other nodes what they see, because this node may be
		// the only one with a wrong location.
		if err == nil && found == nil {
			var peers map[string]string
			if peers, err = l.Log.Peers(); err == nil {
				err = l.compareViews(nil, l.views(ctx, peers)) // nil: they must find no owner object either
			}
		}
		if err != nil {
			return err
		}
		if err = l.conflictWith(ctx, found); err == nil {
			err = l.resume(ctx, shipper)
		}
		if errors.Is(err, errConflict) && l.mayTakeOver(found) {
			err = l.takeOver(ctx, found, shipper)
		}
		if err != nil {
			return err
		}
		return l.replaceOwner(ctx, found)
	})
}

// conflictWith returns errConflict if the owner object shows that the folder may not be this cluster's. found is the content of
// the object, or nil if it is missing. An unknown token is a conflict. So is a missing object if the cluster has written packs,
// because it wrote the owner object before them.
func (l *leader) conflictWith(ctx context.Context, found []byte) error {
	s := l.State.Archive()
	switch {
	case found != nil && !s.Knows(tokenIn(found)):
		return fmt.Errorf("%w, because another cluster with the same id has written to %s", errConflict, l.folder)
	case found != nil:
		return nil
	}
	missing := fmt.Errorf("%w, because %s/%s is missing: --archive may name the wrong location", errConflict, l.folder, ownerKey)
	if hasOwnPacks(s) {
		return missing
	}
	// hasOwnPacks counts only packs that still have runs. A pack whose runs are all deleted is a conflict, too: in an empty mount
	// point, its deletion would seem to succeed. Only packs that were inherited from another cluster's folder do not count.
	return l.State.EachPack(ctx, func(pack fsm.Pack) error {
		if l.inherited(&pack) {
			return nil
		}
		return missing
	})
}

// resume calls [backup.Shipper.Resume], and returns errConflict if the backup has another history. This detects a copy of the
// cluster that was made during a term. The owner object does not show such a copy, because the copy knows the token.
func (l *leader) resume(ctx context.Context, shipper *backup.Shipper) error {
	err := shipper.Resume(ctx)
	if errors.Is(err, backup.ErrOtherHistory) {
		// This can be a false alarm. The previous leader uploads its last entries after its term, and this node may not have applied
		// them yet. confirmTerm waits until the state has caught up.
		if err = l.confirmTerm(ctx); err == nil {
			err = shipper.Resume(ctx)
		}
	}
	if errors.Is(err, backup.ErrOtherHistory) {
		return fmt.Errorf("%w, because %w", errConflict, err)
	}
	return err
}

// mayTakeOver reports whether an operator has allowed this leader to replace the owner object with the content found. Either the
// permission is still in the state, or this leader has used it for this very content, and has then failed to write the object.
func (l *leader) mayTakeOver(found []byte) bool {
	return l.State.Archive().TakeOver || l.owner.takingOver && bytes.Equal(found, l.owner.takenFrom)
}

// takeOver removes the other cluster's backup, because a restore must never mix two histories. It also removes the packs and
// tables whose keys have a later Raft term than this leader's. The regular maintenance never deletes those, because it assumes that
// a later leader has written them. The caller replaces the owner object only afterwards. So the conflict stays if this leader dies
// in between.
func (l *leader) takeOver(ctx context.Context, found []byte, shipper *backup.Shipper) error {
	if found != nil {
		if err := l.checkInherited(ctx); err != nil {
			return err
		}
	}
	objects, err := l.list(ctx)
	if err != nil {
		return err
	}
	// This proves that no later leader of this cluster has written one of these objects.
	if err := l.confirmTerm(ctx); err != nil {
		return err
	}
	l.logger.Warn("taking over the archive: the other cluster's objects are deleted, and the backup begins again")
	l.owner.takenFrom, l.owner.takingOver = found, true
	later := slices.DeleteFunc(slices.Collect(maps.Keys(objects)), func(key string) bool {
		term, isLeaderKey := termOf(key)
		return !isLeaderKey || term <= l.term
	})
	if err := backup.Discard(ctx, l.folder); err != nil {
		return err
	}
	if err := l.deleteAll(ctx, later); err != nil {
		return err
	}
	return l.resume(ctx, shipper)
}

// checkInherited returns errConflict if an inherited pack is missing. A restored cluster inherits the packs in the folder of the
// original cluster, and copies them to its own folder over time. If the same backup file is restored twice, the two new clusters
// have the same id and share one folder. If the original folder is gone, the copies that the first of them has made are the only
// ones, and a take-over by the second one could delete them.
func (l *leader) checkInherited(ctx context.Context) error {
	if l.State.Archive().InheritedPacks == 0 {
		return nil
	}
	lost, err := backup.LostPacks(ctx, l.Store, l.State)
	for _, pack := range lost {
		if !strings.HasPrefix(pack.Key, l.cluster+"/") {
			return fmt.Errorf("%w, because %s is missing, and a take-over could delete the only copy of its runs in %s. "+
				"Restore from that folder, or move it away", errConflict, pack.Key, l.folder)
		}
	}
	return err
}

// replaceOwner writes this leader's token to the owner object, which has the content found. The caller holds owner.lock.
func (l *leader) replaceOwner(ctx context.Context, found []byte) error {
	// confirmTerm fails unless this node is still the leader of its term.
	if err := l.confirmTerm(ctx); err != nil {
		return err
	}
	// Commit a new token if this leader has no committed one yet. Also do so if an operator's permission to take over is set: the
	// commit clears it, so that it cannot apply to a later conflict.
	if s := l.State.Archive(); s.TakeOver || !s.Knows(tokenIn(l.owner.object())) {
		claim := command.ClaimArchive{Token: rand.Text()}
		// The state keeps only some tokens. Until the write below succeeds, it must not forget the one that is in the bucket.
		if s.Knows(tokenIn(found)) {
			claim.Found = tokenIn(found)
		}
		if err := l.commit(ctx, claim); err != nil {
			return err
		}
		l.owner.token.Store(&claim.Token)
	}
	if ownToken := l.owner.object(); !bytes.Equal(found, ownToken) {
		err := l.folder.Swap(ctx, ownerKey, found, ownToken)
		if errors.Is(err, bucket.ErrLocked) && l.State.Archive().Knows(tokenIn(found)) {
			l.owner.locked.Store(&found) // the backup must not stop because somebody has locked the bucket
			return nil
		} else if err != nil {
			return err
		}
	}
	l.owner.locked.Store(nil)
	l.owner.takingOver = false
	return nil
}

// replaceLockedOwner tries again to replace an owner object that was locked. It is called before anything is deleted. When the
// lock ends, a second cluster with the same id is noticed before one of them can delete the other's objects.
func (l *leader) replaceLockedOwner(ctx context.Context) error {
	if l.owner.locked.Load() == nil {
		return nil
	}
	return l.owner.lock.do(ctx, func() error {
		if found := l.owner.locked.Load(); found != nil {
			return l.replaceOwner(ctx, *found)
		}
		return nil
	})
}

// checkOwner returns errNotOwner unless the owner object has this leader's token, or the one that is locked.
func (l *leader) checkOwner(ctx context.Context) error {
	locked := l.owner.locked.Load()
	found, err := readOwner(ctx, l.folder)
	if err == nil && !bytes.Equal(found, l.owner.object()) && (locked == nil || !bytes.Equal(found, *locked)) {
		return errNotOwner
	}
	return err
}
