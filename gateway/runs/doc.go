// Package runs serves runs without their events. It creates (create.go), lists, changes and deletes them (api.go),
// and serves their projections: transcript, tool history, state and outline (projection*.go).
package runs
