// Package inflight tracks the open requests of a client by server, so that all requests at one server can be aborted.
//
// A long poll cannot tell a silent server from one that has nothing to report. So the client aborts it when another call
// has failed at that server, and has got its response from another one.
package inflight
