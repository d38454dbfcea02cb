package backup

import (
	"context"
	"io"
	"os"

	"github.com/runlog/runlog/fsm/index"
)

// checkIndexes checks the catalogs, which are the files of the search index. They have no data of their own, and the leader writes
// them again. So a damaged catalog is only a note in the report, and a missing one is not reported.
func (v *verifier) checkIndexes(ctx context.Context) error {
	objects, err := v.src.Archive.List(ctx, v.src.Cluster+"/"+index.VersionFolder)
	if err != nil {
		return err
	}
	for _, o := range objects {
		damage, err := v.downloadAndCheck(ctx, o.Key, func(f *os.File, _ int64) error {
			data, err := io.ReadAll(f)
			if err == nil {
				_, err = index.Parse(data)
			}
			return err
		})
		if err != nil {
			return err
		}
		if damage != nil && !absent(damage) {
			v.Notes = append(v.Notes, o.Key+" is damaged. It has only a part of the search index. The leader writes it again when a node needs it")
		}
	}
	return nil
}
