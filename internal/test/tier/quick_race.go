//go:build race && !e2e

package tier

const quickRace = true
