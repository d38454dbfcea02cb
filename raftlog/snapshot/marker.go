package snapshot

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/durable"
)

// WriteMarker creates the first snapshot of a store in dir, for a state that was restored on this disk and includes the entry
// at index. The snapshot is a marker: it has no content, and only says that the state on this disk includes that entry.
func WriteMarker(dir string, index, term uint64, members raft.Configuration) error {
	m := &Meta{
		Index: index, Term: term, Seq: 1, Kind: Marker, Restored: index,
		Configuration: raft.EncodeConfiguration(members), ConfigurationIndex: index,
	}
	path := filepath.Join(dir, m.ID())
	if err := os.MkdirAll(path, 0o750); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(path, "meta"), m.encode())
}
