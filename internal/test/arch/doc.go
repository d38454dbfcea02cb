// Package arch holds no code: its tests keep the direction of imports and the one home of each engine as
// AGENTS.md tells them, and any one type from collecting everything. One more test covers the script of make check.
package arch
