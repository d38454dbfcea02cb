// Package load sends requests to a server in closed loops and measures the responses.
//
// It uses raw HTTP/1.1 keep-alive connections and preformatted requests, because it runs on the same machine as
// the server. The client of net/http would need as much processor time as the server.
package load
