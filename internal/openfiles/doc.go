// Package openfiles divides the file descriptors that the system grants a process.
//
// Clients that keep many connections open must not take the descriptors that the node needs for its databases, for the
// other members and for clients that write. A [Share] says how many each use gets, and [Guard] enforces that limit for the
// clients of an HTTP server.
package openfiles
