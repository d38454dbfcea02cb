// Package streams serves the Durable Streams protocol. Clients create streams, append to them and read them
// over HTTP, also live. Subscriptions wake consumers when there are new messages.
//
// The handlers use the interface in stream_interface.go. Behind it is a plain stream (plain_stream.go), a run (run_stream.go) or the
// stream of changes (change_feed.go). The control routes are separate (subscription.go), and [Webhooks] sends the
// webhooks of subscriptions.
package streams
