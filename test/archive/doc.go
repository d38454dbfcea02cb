// Package archive tests the archive with real programs: the S3 store and whole clusters with SeaweedFS, and the tables
// and the queries of the manual with DuckDB. The script run installs both programs and starts the tests. Without it,
// the tests are skipped.
package archive
