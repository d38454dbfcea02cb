// Package datadir stores what a node must know about itself without its log: to which node the data directory belongs
// ([Identity]), and who the other members were ([Cluster]). A node with a damaged log needs the members to ask for help.
//
// Both are stored twice, and one copy can replace the other. A directory always belongs to the same node id and the same
// kind of log store. [Claim] returns an error for any other.
//
//	node.1, node.2                the identity; node.json has the same content for people
//	raft/peers.1, raft/peers.2    the members
//	raft/progress.1, .2           how far the other members have come ([Progress])
//
// Three more files are stored once:
//
//	origin.json    the cluster from which a restored cluster has got its state ([Origin])
//	raft/terms     where the latest terms have begun ([TermHistory])
//	raft/alone     the mark of a node that has always been the only member ([Alone])
package datadir
