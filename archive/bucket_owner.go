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

	"github.com/runlog/runlog/archive/backup"
	"github.com/runlog/runlog/archive/bucket"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
)

// Two clusters have the same id if one was started from copies of the other's disks. Each would delete the other's objects.
// So a leader commits a random token and then writes it to the owner object. A cluster that finds a token that it has not
// committed knows that there is another one.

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

// claim makes this leader the owner of the folder, and finds the index where shipper continues.
func (l *leader) claim(ctx context.Context, shipper *backup.Shipper) error {
	return l.owner.lock.do(ctx, func() error {
		found, err := readOwner(ctx, l.folder)
		if err == nil && found == nil { // this node may be the only one that sees an empty folder
			var peers map[string]string
			if peers, err = l.Log.Peers(); err == nil {
				err = l.compareViews(nil, l.views(ctx, peers))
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

// conflictWith returns errConflict unless this cluster has left the owner object as it was found.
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
	// Packs whose runs are all deleted count too. In an empty mount point, their erasure would seem to succeed.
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
		// The previous leader ships once more after its term. It can have applied an entry before this node has.
		if err = l.confirmTerm(ctx); err == nil {
			err = shipper.Resume(ctx)
		}
	}
	if errors.Is(err, backup.ErrOtherHistory) {
		return fmt.Errorf("%w, because %w", errConflict, err)
	}
	return err
}

func (l *leader) mayTakeOver(found []byte) bool {
	return l.State.Archive().TakeOver || l.owner.takingOver && bytes.Equal(found, l.owner.takenFrom)
}

// takeOver removes the other cluster's backup, because a restore must never mix two histories. It also removes the packs and
// tables of later terms, which no round would delete. The owner object is replaced after that. So the conflict stays if this
// leader dies in between.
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
		term, ours := termOf(key)
		return !ours || term <= l.term
	})
	if err := backup.Discard(ctx, l.folder); err != nil {
		return err
	}
	if err := l.deleteAll(ctx, later); err != nil {
		return err
	}
	return l.resume(ctx, shipper)
}

// checkInherited returns errConflict if an inherited pack is missing. A file that is restored twice gives two clusters with
// the same id. If the folder of the original cluster is deleted, the first of them has the only copies of these runs.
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
	if err := l.confirmTerm(ctx); err != nil {
		return err
	}
	// A permission to take over must not stay until a later conflict. The commit ends it.
	if s := l.State.Archive(); s.TakeOver || !s.Knows(tokenIn(l.owner.object())) {
		claim := event.ClaimArchive{Token: rand.Text()}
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
