package gateway

import (
	"sync"

	"github.com/gin-gonic/gin"
)

// SilenceRouter keeps Gin from printing warnings to standard output while it serves requests. This holds for all uses
// of Gin in the process, so only a main function should call it.
func SilenceRouter() { gin.SetMode(gin.ReleaseMode) }

// ginMode is held while a gateway has changed Gin's mode.
var ginMode sync.Mutex

// silenceGin keeps Gin from printing each new route, until the caller calls the result. Gin has only one mode for the whole
// process, and that belongs to the program. If the program chooses the release mode meanwhile, it stays.
func silenceGin() (restore func()) {
	ginMode.Lock()
	if !gin.IsDebugging() {
		return ginMode.Unlock
	}
	gin.SetMode(gin.TestMode)
	return func() {
		defer ginMode.Unlock()
		if gin.Mode() == gin.TestMode {
			gin.SetMode(gin.DebugMode)
		}
	}
}
