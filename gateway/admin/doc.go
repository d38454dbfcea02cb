// Package admin serves what operators use: the health and the metrics of a node (health.go), the members of the
// cluster (cluster.go), backups (backup.go), retention (retention.go), and keys and tickets (credentials.go).
package admin
