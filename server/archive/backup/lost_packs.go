package backup

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/bucket"
)

// LostPack is a pack that a state needs, and that the archive does not have with the right size. A pack is an object in the
// archive with the records of many ended runs.
type LostPack struct {
	// Key is its key in the archive, and Runs the number of runs in it.
	Key  string
	Runs uint64
}

// packPath returns the key of a pack in the archive.
func packPath(id command.PackID) string { return id.Cluster + "/" + packFolder + id.Name() }

// livePacks returns the packs that have runs. A pack is retired when its last run leaves it, and the leader may then delete it.
func livePacks(ctx context.Context, state *fsm.Machine) (packs []fsm.Pack, err error) {
	err = state.EachPack(ctx, func(p fsm.Pack) error {
		if p.RetiredAt == 0 {
			packs = append(packs, p)
		}
		return nil
	})
	return packs, err
}

// LostPacks compares the packs of a state with a listing of each folder that has some of them. It reads no pack.
func LostPacks(ctx context.Context, archive bucket.Store, state *fsm.Machine) (lost []LostPack, err error) {
	packs, err := livePacks(ctx, state)
	if err != nil {
		return nil, err
	}
	listed, sizes := map[string]bool{}, map[string]int64{}
	// A pack is in the folder of the cluster that wrote it. So the packs of a restored state can be in several folders.
	for _, p := range packs {
		if cluster := p.ID.Cluster; !listed[cluster] {
			listed[cluster] = true
			objects, err := archive.List(ctx, cluster+"/"+packFolder)
			if err != nil {
				return nil, fmt.Errorf("check the packs: %w", err)
			}
			for _, o := range objects {
				sizes[o.Key] = o.Size
			}
		}
		if key := packPath(p.ID); sizes[key] != int64(p.Size) {
			lost = append(lost, LostPack{Key: key, Runs: p.Runs})
		}
	}
	return lost, nil
}
