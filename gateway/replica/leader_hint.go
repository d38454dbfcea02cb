package replica

import (
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/access"
)

// LeaderHeader names the leader in a follower's response to a write. A client that sends its next writes there saves a
// round trip for each.
const LeaderHeader = "Runlog-Leader"

// Addresses returns the advertised HTTP addresses of this node and of the leader. The second one is empty if it is not known.
type Addresses func() (own, leader string)

// NameLeader adds [LeaderHeader] to a response, if this node is a follower.
//
// Only a client that has used this node's advertised address gets the header. Any other has come through a proxy, so it cannot
// use the address of a node, and should not learn it. But a proxy can rewrite the header Host, so the users with tickets never get it.
func (s *State) NameLeader(c *gin.Context) {
	if caller := access.Of(c.Request.Context()); s.Addresses == nil || caller != nil && caller.Ticket {
		return
	}
	if own, leader := s.Addresses(); leader != "" && leader != own && strings.EqualFold(c.Request.Host, own) {
		c.Writer.Header()[LeaderHeader] = []string{leader}
	}
}
