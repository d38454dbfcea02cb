// Package mocknode has what each mock of a node needs, so that a client uses it.
package mocknode
