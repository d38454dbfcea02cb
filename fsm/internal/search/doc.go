// Package search finds messages, and computes statistics and summaries. The [Finder] serves requests, and the [Indexer]
// keeps this node's index up to date. Package index has the format of its files.
//
// # What it may touch
//
// It reads the state as package read does, and never changes replicated data. It writes the files of the index, and gives
// the sums of threads to the flusher. Both belong to this node, and can be computed again.
//
// Package fsm has an alias for the Finder, so its exported methods are public.
package search
