// Package repair replaces a node's damaged data with those of other nodes, before the node is opened
// (docs/adr/0017-fail-stop.md).
//
// [Run] works on the damaged node. [Lender] serves a snapshot on a healthy node, and [Lenders] has the three requests for
// that. Package raftlog sends them.
//
// The damaged data stay on disk until the complete replacement is there, and the damage marker stays until everything else is
// done. So after a crash, the repair starts again. A replacement always includes everything that this node has acknowledged.
// If no other node can help, the node waits, possibly for ever. It uses data that are marked as damaged again only if they
// turn out to be healthy.
package repair
