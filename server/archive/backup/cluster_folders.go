package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/server/archive/bucket"
)

// Cluster describes the folder of one cluster in an archive.
type Cluster struct {
	ID string
	// BaseIndex and BaseAt are the index and the log time of its newest base, which is a full copy of the state. 0: not known.
	BaseIndex uint64
	BaseAt    event.Time
}

// Clusters returns the clusters that have written to an archive, sorted by id. It includes those whose bases are
// missing, so that nobody restores another cluster by mistake.
func Clusters(ctx context.Context, archive bucket.Store) ([]Cluster, error) {
	folders, err := archive.Folders(ctx, "")
	if err != nil {
		return nil, err
	}
	if isClusterFolder(folders) {
		return nil, fmt.Errorf("%s is the folder of one cluster: name the archive that contains it", archive)
	}
	var clusters []Cluster
	for _, id := range folders {
		if bucket.CheckKey(id) != nil {
			continue
		}
		store := bucket.Sub(archive, id)
		parts, err := store.Folders(ctx, "")
		if err != nil {
			return nil, err
		}
		if !isClusterFolder(parts) {
			continue
		}
		c := Cluster{ID: id}
		bases, err := listBases(ctx, store)
		if err != nil {
			return nil, err
		}
		if len(bases) > 0 {
			info, err := baseInfo(ctx, store, bases[len(bases)-1])
			if err != nil {
				return nil, err
			}
			c.BaseIndex, c.BaseAt = info.Index, event.Time(info.LogTime)
		}
		clusters = append(clusters, c)
	}
	return clusters, nil
}

// isClusterFolder reports whether a folder that contains the given folders belongs to a cluster.
func isClusterFolder(folders []string) bool {
	return slices.ContainsFunc(folders, func(name string) bool {
		return name+"/" == baseFolder || name+"/" == logFolder || name+"/" == packFolder
	})
}
