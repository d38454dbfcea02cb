// Package reference renders the generated pages of the manual. TestGeneratedPages in cmd/runlog keeps the committed pages
// current, because that package links all their sources already.
package reference
