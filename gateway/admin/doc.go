// Package admin serves what operators use: the health and the metrics of a node (health.go), the members of the
// cluster (cluster.go), backups (backup.go), the archive (archive.go), retention (retention.go), the erasure of deleted
// content (erasure.go), and keys and tickets (credentials.go).
package admin
