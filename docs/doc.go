// Package docs has the manual that each node serves: the pages, the OpenAPI document, and the addresses of pages that
// have moved. It also renders the tables of the generated pages.
package docs
