// Package replica is the node as handlers see it: a [Log] that accepts commands, and a copy of the [State] for
// reads. The copy can be behind the committed log. The response to a write has a token, and a read with this
// token sees the write on any node.
package replica
