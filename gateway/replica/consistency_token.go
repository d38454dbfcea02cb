package replica

import (
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"
)

// tokenPrefix marks a token, so that other values are rejected.
const tokenPrefix = "t"

// SetToken adds the token with which the client can read its own write on any node. For clients a token is
// opaque. It contains the log index at which the write was applied.
func SetToken(c *gin.Context, index uint64) {
	if index > 0 {
		c.Writer.Header()[TokenHeader] = []string{FormatToken(index)}
	}
}

// SetReadToken adds the token with which a later read on any node sees at least what this request has read. Call it after the
// read, because the state can advance during it.
func (s *State) SetReadToken(c *gin.Context) { SetToken(c, s.Runs.Applied()) }

// TokenHeader is the header with the token.
const TokenHeader = "Runlog-Token"

// FormatToken returns the token of a write that was applied at index.
func FormatToken(index uint64) string {
	var buf [16]byte
	return string(AppendToken(buf[:0], index))
}

// AppendToken appends the token of a write that was applied at index.
func AppendToken(dst []byte, index uint64) []byte {
	return strconv.AppendUint(append(dst, tokenPrefix...), index, 36)
}

func parseToken(s string) (index uint64, ok bool) {
	digits, found := strings.CutPrefix(s, tokenPrefix)
	if !found || digits == "" || digits[0] == '+' || digits[0] == '-' {
		return 0, false
	}
	index, err := strconv.ParseUint(digits, 36, 64)
	return index, err == nil
}
