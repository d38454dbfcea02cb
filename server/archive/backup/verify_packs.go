package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/bucket"
)

// checkPacks downloads each pack of a state, and compares it with its checksum. A pack is an object with the events of archived
// runs. A restored cluster can have inherited packs, which are in the folder of the earlier cluster.
func (v *verifier) checkPacks(ctx context.Context, state *fsm.Machine) error {
	packs, err := livePacks(ctx, state)
	if err != nil {
		return err
	}
	for _, p := range packs {
		key := packPath(p.ID)
		// The verification can begin again. A pack that it has found intact is then not downloaded a second time.
		if !v.intactPacks[key] {
			damage, err := v.downloadAndCheck(ctx, key, func(f *os.File, _ int64) error { return fsm.CheckPack(p, f) })
			if err != nil {
				return err
			}
			if damage != nil {
				v.addProblem(fmt.Errorf("%s: %w", key, damage))
				if v.LostRuns[key], err = state.PackRuns(ctx, p.ID); err != nil {
					return err
				}
				continue
			}
		}
		v.intactPacks[key] = true
		v.Packs++
	}
	// Collect the intact packs that should have table files, for the later check of those files.
	v.tabled, err = v.packsWithTables(ctx, state)
	return err
}

// downloadAndCheck downloads an object of the archive, and returns the result of check as damage. A missing object is damage,
// too. The download comes first, so that a broken connection never looks like damage.
func (v *verifier) downloadAndCheck(ctx context.Context, key string, check func(f *os.File, size int64) error) (damage, err error) {
	file := filepath.Join(v.objects.dir, "object")
	if err := download(ctx, v.src.Archive, key, file); absent(err) {
		return bucket.ErrNotFound, nil
	} else if err != nil {
		return nil, err
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	stat, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return check(f, stat.Size()), nil
}
