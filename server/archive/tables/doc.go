// Package tables writes ended runs as Parquet files for SQL engines. Each pack of the archive gets three files: its
// runs, their messages and their tool calls. docs/reference/operations.md describes the columns.
//
// The rows come from the run, its transcript and its tool history, as the API returns them. So they contain no step
// records and no withdrawn text.
//
// An engine fails a whole query because of one string that is not valid Unicode. So half a surrogate pair becomes
// U+FFFD, in text and in JSON. All other JSON keeps its bytes.
package tables
