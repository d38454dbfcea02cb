package snapshot

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/hashicorp/raft"
)

// Kind says what the state file of a snapshot contains. The values are persisted.
type Kind string

// The kinds. A node's own snapshot copies no data, because its state on disk already has all entries up to the snapshot's index.
// So that snapshot is only a marker. A snapshot from another node has data until it is restored.
const (
	Marker   Kind = "marker"   // no content: the state itself is the snapshot
	Received Kind = "received" // an export of the state that is not restored yet
)

// Meta is the content of a snapshot's meta file: "runlog-snapshot-1 <crc32c of the JSON>\n", then this as JSON.
type Meta struct {
	Index              uint64 `json:"index"`
	Term               uint64 `json:"term"`
	Seq                uint64 `json:"seq"` // the order of snapshots with the same index
	Kind               Kind   `json:"kind"`
	Restored           uint64 `json:"restored,omitempty"` // the last entry of the state after this snapshot was restored; 0: it was not restored
	Size               int64  `json:"size"`
	CRC                uint32 `json:"crc"` // CRC-32C of the state file
	Configuration      []byte `json:"configuration"`
	ConfigurationIndex uint64 `json:"configurationIndex"`
}

const metaHeader = "runlog-snapshot-1 %08x\n"

// ID returns the name of the snapshot's directory. Ids sort in the order of snapshots.
func (m *Meta) ID() string { return fmt.Sprintf("%020d-%020d-%010d", m.Index, m.Term, m.Seq) }

// parseID reads index, term and seq from the name of a snapshot's directory.
func parseID(name string) (m Meta) {
	_, _ = fmt.Sscanf(name, "%d-%d-%d", &m.Index, &m.Term, &m.Seq) // 0 if it is not a number
	return m
}

func (m *Meta) encode() []byte {
	b, err := json.Marshal(m)
	if err != nil {
		panic(err) // not possible with plain fields
	}
	return append(fmt.Appendf(nil, metaHeader, crc32.Checksum(b, castagnoli)), b...)
}

func readMeta(path string) (*Meta, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	head, body, _ := bytes.Cut(b, []byte("\n"))
	if want := fmt.Sprintf(metaHeader, crc32.Checksum(body, castagnoli)); string(head)+"\n" != want {
		return nil, fmt.Errorf("%s is damaged or has another version", path)
	}
	m := new(Meta)
	if err := json.Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

func (m *Meta) raftMeta() *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: m.ID(), Index: m.Index, Term: m.Term, Size: m.Size,
		Configuration: raft.DecodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigurationIndex,
	}
}

// verify reads the whole state file, compares size and checksum, and goes back to the start.
func (m *Meta) verify(f *os.File) error {
	h := crc32.New(castagnoli)
	n, err := io.Copy(h, f)
	if err != nil {
		return err
	}
	if n != m.Size || h.Sum32() != m.CRC {
		return fmt.Errorf("state of %d bytes has checksum %08x; %d bytes with %08x were written", n, h.Sum32(), m.Size, m.CRC)
	}
	_, err = f.Seek(0, io.SeekStart)
	return err
}
