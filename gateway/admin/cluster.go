package admin

import (
	"context"
	"io"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// Cluster tells about the nodes and changes the membership and the leader. raftlog.Node provides it.
type Cluster interface {
	// Members describes every node. Nodes that do not respond have fewer details.
	Members(ctx context.Context) (Members, error)
	// TransferLeadership makes the leader give the leadership to another voter.
	TransferLeadership(ctx context.Context) error
	// AddNode adds a member and RemoveNode removes one. The leader does both, and a repeated call changes
	// nothing. If the leader rejects the change, the error is a *raftlog.MembershipError with the reason.
	AddNode(ctx context.Context, n NewNode) error
	RemoveNode(ctx context.Context, id string) error
	// Backup writes a consistent copy of this node's state.
	Backup(ctx context.Context, w io.Writer) error
	// Retention returns how long ended runs are kept, according to this node's state.
	Retention() event.Retention
	// Erasure reports where copies of deleted content can still be. It covers the deletions up to a log index. Index 0 means the
	// last entry that this node has applied, and an index above that entry gives [ErrFutureIndex]. With start, the nodes and the
	// archive erase those copies now.
	Erasure(ctx context.Context, index uint64, start bool) (event.Erasure, error)
	// Ready returns the readiness checks of this node and their results.
	Ready() []Check
}

// Members is the response of GET /v1/cluster.
type Members struct {
	ClusterID string   `json:"clusterId"`
	Leader    string   `json:"leader"` // a node id; empty while there is no leader
	Level     uint64   `json:"level"`  // the version of the commands that all members support
	Nodes     []Member `json:"nodes"`
	// ComparedIndex is the log entry at which the responding node last compared all states.
	ComparedIndex uint64 `json:"comparedIndex,omitempty"`
	// Node is the id of the responding node.
	Node string `json:"node,omitempty"`
}

// Member is one node of [Members].
type Member struct {
	ID           string `json:"id"`
	HTTP         string `json:"http"`
	Raft         string `json:"raft"`
	Role         string `json:"role"` // leader, follower, candidate, unreachable if it does not respond, or stranger if another data directory responds with its id
	Voter        bool   `json:"voter"`
	Promoting    bool   `json:"promoting,omitempty"` // it gets a vote once it has caught up
	AppliedIndex uint64 `json:"appliedIndex"`
	Lag          uint64 `json:"lag"` // committed entries that it has not applied yet
	// StateHash is the hash of its state at ComparedIndex, in hex. It is empty if the node did not have it.
	StateHash string `json:"stateHash,omitempty"`
	Version   string `json:"version,omitempty"` // of its build, for people
	// HoldsLevel says that the node runs with --hold-level, which keeps the cluster from moving to a newer level.
	HoldsLevel bool `json:"holdsLevel,omitempty"`
	// Instance is a random id that the node gets at each start. It is empty if the node did not say it.
	Instance string `json:"instance,omitempty"`
	// AdvertisedRaft is the Raft address that the node's flags give, if it is not the stored one.
	AdvertisedRaft string `json:"advertisedRaft,omitempty"`
}

// getCluster is GET /v1/cluster.
func (api *API) getCluster(c *gin.Context) error {
	m, err := api.Cluster.Members(c.Request.Context())
	if err != nil {
		return err
	}
	if m.Nodes == nil {
		m.Nodes = []Member{}
	}
	return response.Value(c, http.StatusOK, m)
}

// transferLeadership is POST /v1/cluster/transfer-leadership.
func (api *API) transferLeadership(c *gin.Context) error {
	access.Audited(c, "")
	if err := api.Cluster.TransferLeadership(c.Request.Context()); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

// NewNode describes a node that will become a member of the cluster.
type NewNode struct {
	ID    string
	Raft  string // host:port that the other nodes dial
	HTTP  string // host:port of its HTTP API
	Voter bool   // it gets a vote once it has caught up
}

// addNode is POST /v1/cluster/nodes.
func (api *API) addNode(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	spec := NewNode{ID: o.Required("id"), Raft: o.Text("raft", 256), HTTP: o.Text("http", 256), Voter: o.Flag("voter", true)}
	if spec.Raft == "" {
		o.Fail("raft", "is missing")
	}
	if o.Err != nil {
		return o.Err
	}
	access.Audited(c, spec.ID)
	// An operator may add any node. A node may add only itself.
	if err := access.Of(c.Request.Context()).Joins(spec.ID); err != nil {
		return err
	}
	if err := api.Cluster.AddNode(c.Request.Context(), spec); err != nil {
		return err
	}
	return api.getCluster(c)
}

// removeNode is DELETE /v1/cluster/nodes/{id}.
func (api *API) removeNode(c *gin.Context) error {
	id, err := request.PathID(c, "id")
	if err != nil {
		return err
	}
	access.Audited(c, id)
	if err := api.Cluster.RemoveNode(c.Request.Context(), id); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
