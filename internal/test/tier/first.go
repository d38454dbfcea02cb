//go:build !(e2e || race || soak)

package tier

const onlyFirst = true
