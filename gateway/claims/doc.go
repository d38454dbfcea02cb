// Package claims serves hosts that ask for work: POST /v1/claims gives them ready runs, and POST /v1/cancels tells them
// which of their runs must end.
package claims
