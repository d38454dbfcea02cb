// Package project computes the projections of runs and threads from their stored events, and finds what earlier runs have
// left for a later one. The folds themselves are in package projection.
//
// # What it may touch
//
// It reads the state as package read does, and never changes replicated data. It keeps the newest transcripts in a
// [Cache], and gives checkpoints to the flusher. Both belong to this node, and can be computed again.
//
// Package fsm embeds [ProjectionReader], [RetryReader] and [PrivateListReader], so their exported methods are public.
package project
