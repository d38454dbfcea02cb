package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/archive/bucket"
	"github.com/runlog/runlog/archive/tables"
)

// tables reads every file of the tables. It ignores files that the leader deletes meanwhile.
func (v *verifier) tables(ctx context.Context) error {
	files, err := v.src.Archive.List(ctx, v.src.Cluster+"/"+tables.Folder)
	if err != nil {
		return err
	}
	for _, o := range files {
		damage, err := v.examine(ctx, o.Key, func(f *os.File, size int64) error {
			_, err := tables.Check(f, size)
			return err
		})
		switch {
		case err != nil:
			return err
		case damage == nil:
			v.Tables++
		case !absent(damage):
			v.problem(fmt.Errorf("%s: %w", o.Key, damage))
		}
	}
	return nil
}

// examine downloads an object of the archive, and returns the result of check as damage. A missing object is damage,
// too. The download comes first, so that a broken connection never looks like damage.
func (v *verifier) examine(ctx context.Context, key string, check func(f *os.File, size int64) error) (damage, err error) {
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
