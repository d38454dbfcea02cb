package datadir

import (
	"encoding/json"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// Cluster lists the nodes that a node can ask for help if its log is damaged. Normally, the log says who the members
// are.
type Cluster struct {
	ClusterID string   `json:"clusterId"`
	Members   []Member `json:"members"`
}

// Member is one node of a [Cluster] with its address for other nodes.
type Member struct {
	ID   string `json:"id"`
	Raft string `json:"raft"`
}

// clusterTwins returns the two files that store the [Cluster]. They have the same content, so damage to one loses nothing.
func clusterTwins(dir string) durable.Twins {
	return durable.Twins{Path: filepath.Join(dir, "raft", "peers")}
}

// Write stores the cluster in dir.
func (c Cluster) Write(dir string) error {
	b, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return clusterTwins(dir).Write(b)
}

// ReadCluster returns what was stored last, and changes no file. It returns an empty Cluster if there is none or it cannot be
// read.
func ReadCluster(dir string) (c Cluster) {
	if b, err := clusterTwins(dir).Peek(); err != nil || json.Unmarshal(b, &c) != nil {
		return Cluster{}
	}
	return c
}
