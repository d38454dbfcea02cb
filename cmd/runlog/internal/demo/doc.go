// Package demo has the commands that show runlog, by default on a cluster of their own. [Quickstart] kills a node, and [Command]
// kills the host of a run. Both check what they show.
package demo
