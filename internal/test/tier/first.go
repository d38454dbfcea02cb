//go:build !(e2e || race || soak || check)

package tier

const onlyFirst = true
