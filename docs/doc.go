// Package docs has the manual that each node serves: the pages and the OpenAPI document.
// It also renders the tables of the generated pages.
package docs
