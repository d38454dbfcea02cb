// Package peer lets nodes call each other with net/rpc. The caller of this package opens and accepts the connections.
//
// The kind of error matters. A call that was certainly not sent can be repeated ([ErrNotSent]). If the other node responded
// with an error, the call is finished. After any other error, the other node may still do the work. So a connection that
// has ended is not used again, and a closing server first responds to the requests that it has.
package peer
