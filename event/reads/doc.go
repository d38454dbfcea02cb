// Package reads has the queries and results that the gateway and the state machine exchange in a read, and that the client does
// not use. Those that it uses, such as [event.RunQuery], are in package event.
package reads
