// Package front is between the clients of a host and the worker process. It holds the port and rejects web
// pages of other origins. It also hides the death of a worker from the clients: it repeats a request until a
// worker has responded to it, and continues a stream after the last event that the client has received.
//
// This is necessary because the published client of the protocol stops for ever after one refused or broken
// connection. To repeat a request is safe, because the same message on the same connection is the same run.
package front
