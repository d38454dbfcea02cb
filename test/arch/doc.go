// Package arch holds no code: its tests keep the direction of imports and the one home of each engine as
// AGENTS.md tells them, and any one type from collecting everything. More tests cover the script of make check.
package arch
