package datadir

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// Identity says to which node a data directory belongs. It never changes.
type Identity struct {
	NodeID string `json:"nodeId"`
	// DirID distinguishes this directory from others with the same node id. A node with a new disk has forgotten its
	// vote and must not act as the old node.
	DirID    string `json:"dirId"`
	LogStore string `json:"logStore"`
}

const identityFile = "node.json"

// Claim assigns dir to this node, or checks that it belongs to it. It returns an error if the directory belongs to
// another node or uses the other kind of log store. In both cases, the node would take part in elections with a wrong
// history.
func Claim(dir, nodeID, logStore string) (Identity, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return Identity{}, fmt.Errorf("create data directory: %w", err)
	}
	id, err := Read(dir)
	if errors.Is(err, fs.ErrNotExist) {
		id, err = Identity{NodeID: nodeID, DirID: NewID(), LogStore: logStore}, nil
	}
	if err != nil {
		return Identity{}, err
	}
	if id.NodeID != nodeID {
		return Identity{}, fmt.Errorf("data directory %s belongs to node %s, not to %s: check --id and --data. A new node needs an empty directory", dir, id.NodeID, nodeID)
	}
	if id.LogStore != logStore {
		return Identity{}, fmt.Errorf("data directory %s keeps its log in %q, not in %q", dir, id.LogStore, logStore)
	}
	return id, id.write(dir)
}

// twins returns the two files with checksums in which the identity is stored. Either one can replace the other. node.json is a
// third copy, for people. The oldest directories have only that one.
func twins(dir string) durable.Twins { return durable.Twins{Path: filepath.Join(dir, "node")} }

// Read returns the directory's identity. [fs.ErrNotExist]: it has none yet.
func Read(dir string) (id Identity, err error) {
	// Unlike the twins' Read, Peek repairs nothing, so the directory stays unchanged.
	b, err := twins(dir).Peek()
	if errors.Is(err, durable.ErrMissing) || errors.Is(err, durable.ErrDamaged) {
		// An older version has written only node.json, or both copies are damaged.
		b, err = os.ReadFile(filepath.Join(dir, identityFile))
	}
	if err == nil {
		err = json.Unmarshal(b, &id)
	}
	if err == nil && (id.NodeID == "" || id.DirID == "") {
		err = errors.New("it contains no node id")
	}
	if errors.Is(err, fs.ErrNotExist) {
		return id, fmt.Errorf("%s is not a node's data directory: %w", dir, err)
	}
	if err != nil {
		return id, fmt.Errorf("%s: cannot read to which node this data directory belongs; replace the node: remove it from the cluster (runlog cluster remove), then start it on an empty directory with --join: %w", dir, err)
	}
	return id, nil
}

// Heal writes damaged copies of id again, before the other copy is damaged, too.
func (id Identity) Heal(dir string) (damaged bool, err error) {
	b, err := json.Marshal(id)
	if err != nil {
		return false, err
	}
	return twins(dir).Heal(b)
}

// write writes id to all copies that differ.
func (id Identity) write(dir string) error {
	b, err := json.Marshal(id)
	if err != nil {
		return err
	}
	copies := twins(dir)
	if have, err := copies.Read(); err != nil || !bytes.Equal(have, b) {
		if err := copies.Write(b); err != nil {
			return err
		}
	}
	path := filepath.Join(dir, identityFile)
	b = append(b, '\n')
	if have, err := os.ReadFile(path); err == nil && bytes.Equal(have, b) {
		return nil
	}
	return durable.WriteFile(path, b)
}

// NewID returns 128 random bits in hex, as the unique id of a data directory or a cluster.
func NewID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
