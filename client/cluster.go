package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// This file has an operator's calls: read the cluster's members, add and remove nodes, transfer the leadership, and
// download a backup.

const clusterPath = "/v1/cluster"

// Cluster describes the nodes as one of them sees them.
type Cluster struct {
	ClusterID string        `json:"clusterId"`
	Leader    string        `json:"leader"` // a node id; empty if there is no leader
	Level     uint64        `json:"level"`  // the highest level of commands that all members know
	Nodes     []ClusterNode `json:"nodes"`
	// ComparedIndex is the log entry at which the responding node last compared the states of all nodes. 0 means
	// that it has not compared them yet.
	ComparedIndex uint64 `json:"comparedIndex,omitempty"`
	// Node is the id of the responding node.
	Node string `json:"node,omitempty"`
}

// ClusterNode is one node of a [Cluster].
type ClusterNode struct {
	ID           string `json:"id"`
	HTTP         string `json:"http"`
	Raft         string `json:"raft"`
	Role         string `json:"role"`
	Voter        bool   `json:"voter"`
	Promoting    bool   `json:"promoting"` // it becomes a voter when it has caught up
	AppliedIndex uint64 `json:"appliedIndex"`
	Lag          uint64 `json:"lag"` // number of committed entries that it has not applied yet
	// StateHash is the hash of the node's state at ComparedIndex, in hex. It is the same on every healthy node.
	// It is empty if the node could not provide it.
	StateHash string `json:"stateHash,omitempty"`
	// Version names the node's build, for people. It is empty if the node did not respond.
	Version string `json:"version,omitempty"`
	// HoldsLevel says that the node runs with --hold-level, and so keeps the cluster's level from rising.
	HoldsLevel bool `json:"holdsLevel,omitempty"`
	// Instance is a random id that the node gets at each start. It is empty if the node did not say it.
	Instance string `json:"instance,omitempty"`
	// AdvertisedRaft is the Raft address that the node's flags give, if it is not the stored one.
	AdvertisedRaft string `json:"advertisedRaft,omitempty"`
}

// operator has the calls about the cluster itself: its nodes and its retention.
type operator struct{ *servers }

// Cluster reads the cluster's members.
func (c *operator) Cluster(ctx context.Context) (Cluster, error) {
	var cl Cluster
	if err := c.get(ctx, clusterPath, nil, &cl); err != nil {
		return Cluster{}, fmt.Errorf("cluster: %w", err)
	}
	return cl, nil
}

// TransferLeadership asks the leader to hand over to another voter. It is not retried when its outcome is
// unknown, because a retry could transfer the leadership again.
func (c *operator) TransferLeadership(ctx context.Context) error {
	_, err := c.do(ctx, &call{method: http.MethodPost, path: "/v1/cluster/transfer-leadership", body: []byte("{}")})
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return nil
}

// NewNode describes a node to add to the cluster.
type NewNode struct {
	ID    string `json:"id"`
	Raft  string `json:"raft"`  // host:port that the other nodes dial; the node must already listen there
	HTTP  string `json:"http"`  // host:port of its HTTP API
	Voter bool   `json:"voter"` // it becomes a voter when it has caught up
}

// AddNode adds a node to the cluster. Adding it again changes nothing.
func (c *operator) AddNode(ctx context.Context, n NewNode) (Cluster, error) {
	body, err := json.Marshal(n)
	if err != nil {
		return Cluster{}, err
	}
	resp, err := c.do(ctx, &call{method: http.MethodPost, path: "/v1/cluster/nodes", body: body, repeatable: true, timeout: membershipTimeout})
	var cl Cluster
	if err == nil {
		err = json.Unmarshal(resp.body, &cl)
	}
	if err != nil {
		return Cluster{}, fmt.Errorf("add node %s: %w", n.ID, err)
	}
	return cl, nil
}

// RemoveNode removes a node from the cluster. Its process keeps running, but reports that it is not ready.
func (c *operator) RemoveNode(ctx context.Context, id string) error {
	_, err := c.do(ctx, &call{method: http.MethodDelete, path: "/v1/cluster/nodes/" + url.PathEscape(id), repeatable: true, timeout: membershipTimeout})
	var p *Problem
	if errors.As(err, &p) && p.Code == "node_not_found" && errors.Is(err, ErrOutcomeUnknown) {
		return nil // an earlier attempt removed it
	}
	if err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	return nil
}

// membershipTimeout limits one attempt. It is long because the leader may have to hand over first.
const membershipTimeout = 15 * time.Second

// Backup opens a backup of one node's state. The caller closes it. The backup is complete only if it can be
// read to its end and its checksum matches. `runlog verify` checks both.
func (c *operator) Backup(ctx context.Context) (io.ReadCloser, error) {
	// The caller reads the body as a stream, so this cannot use c.do, which reads it into memory. Each server gets one attempt.
	var cause error
	start := c.current.Load()
	for n := range c.all {
		server := c.next(start, n) // an index in c.all
		req, err := c.request(ctx, server, &call{method: http.MethodGet, path: "/v1/backup", header: http.Header{"Accept": {"application/octet-stream"}}})
		if err != nil {
			return nil, err
		}
		resp, err := c.http.Do(req)
		if err != nil {
			cause = mostInformative(cause, c.withProxy(server, err))
			continue
		}
		if hasType(resp, "application/octet-stream") {
			return resp.Body, nil
		}
		cause = mostInformative(cause, c.withProxy(server, readProblem(resp)))
		resp.Body.Close()
	}
	return nil, fmt.Errorf("backup: %w: %w", ErrUnavailable, cause)
}
