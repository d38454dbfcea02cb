// Package state holds the result of the log up to one entry, and finds data in it. It also has the decisions that rules and
// readers share, so that they agree: about calls, retries and retention.
//
// # Layers
//
// A [State] has three layers: Badger, the frozen overlay above it, and the active overlay at the top. Apply changes only the
// active overlay. A cut freezes it, always between two entries. The frozen overlay is dropped only after the flusher has
// committed it. Every lookup searches the active overlay first, then the frozen one, then the [Cache], and then a
// Badger transaction that was opened after both overlays.
//
// # Who may touch what
//
// The state has one lock, [State.Mu].
//
//   - Only package rules changes replicated data, within [State.Change]. Package fsm only advances the index for entries
//     without commands.
//   - Only package fsm cuts and drops overlays, and replaces the store.
//   - Readers take references within [State.Lookup], and then read without the lock. They may fill caches. If they want
//     something written to Badger, they give it to the flusher: see [Tasks].
//
// This package applies no command, and imports neither rules nor readers. Everything here that the rules call must give
// the same result on every node. So they must not call [State.Clock], [State.ClockLocked] or [State.ClocksNow], which use
// this node's clock, and must not read packs.
package state
