// Package process has the two processes of runlog host. The [Parent] holds the port and the host's name, and does
// little else. Its child, the worker, runs the agent with [Work]. When the worker ends, the parent kills all processes
// that the worker has left, and starts the next worker.
package process
