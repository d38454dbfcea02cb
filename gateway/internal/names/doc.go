// Package names has the query parameters and the top-level fields of each route, and rejects a request with other names.
//
// An ignored name is a silent mistake: DELETE …?dryRun=true would delete, and an ignored filter would select too much.
package names
