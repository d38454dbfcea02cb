// Package archived tests the promises of the archive from outside: through the HTTP API of three complete nodes in
// virtual time, and through the objects in their bucket. It is not part of the product.
package archived
