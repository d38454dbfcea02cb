package datadir

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// Origin is for a cluster that was made from another one, by a restore or a recovery. It says where the first state came from.
// It is only for people. Its JSON is stored in data directories and in archives.
type Origin struct {
	// ClusterID is the new cluster, and From the old one.
	ClusterID string `json:"clusterId"`
	From      string `json:"from"`
	// Index is the last log entry that both clusters have.
	Index uint64 `json:"index"`
	// LogTime is the time of that entry in Unix milliseconds. 0: not known.
	LogTime int64 `json:"logTime,omitempty"`
	// UnusedUntil is an index of the new cluster up to which no client has written. With it, the summary of a backup can show
	// that nobody has used a restored cluster. 0: not known. Only archives have it.
	UnusedUntil uint64 `json:"unusedUntil,omitempty"`
	// Recovered says that the state came from a node of the old cluster, and not from a backup.
	Recovered bool `json:"recovered,omitempty"`
}

func originPath(dir string) string { return filepath.Join(dir, "origin.json") }

// Write stores the origin in dir.
func (o Origin) Write(dir string) error {
	b, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return durable.WriteFile(originPath(dir), append(b, '\n'))
}

// ReadOrigin returns the origin of a cluster. It returns nil if dir has none for that cluster, or if it cannot be read.
func ReadOrigin(dir, clusterID string) *Origin {
	b, _ := os.ReadFile(originPath(dir)) // without content, there is no origin
	return ParseOrigin(b, clusterID)
}

// ParseOrigin returns the origin in JSON text, or nil if the text is not the origin of that cluster.
func ParseOrigin(text []byte, clusterID string) *Origin {
	var o Origin
	if json.Unmarshal(text, &o) != nil || o.ClusterID != clusterID || o.From == "" {
		return nil
	}
	return &o
}
