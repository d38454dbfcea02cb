// Package jsonrpc implements JSON-RPC 2.0 over two pipes, with one message per line. The Agent Client Protocol
// uses it between a client and the agent that the client has started.
package jsonrpc
