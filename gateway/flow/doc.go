// Package flow limits how much of a node its clients can use: memory ([Budget], and [Folds] for computed responses), the
// number of open responses ([Slots]), and the time for slow readers and open connections.
//
// Most of the package is about live responses. A [Feed] continues until its reader disconnects. It is woken when
// there is something new, and then reads by itself. When the node is about to stop ([Drain]), it ends between
// two events.
package flow
