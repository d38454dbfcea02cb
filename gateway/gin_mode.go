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

// silenceGin keeps Gin from printing each new route until restore is called. Gin has one mode for the whole process, and
// the embedding program owns it. If that program switches to release mode meanwhile, restore leaves that mode in effect.
func silenceGin() (restore func()) {
	ginMode.Lock()
	if !gin.IsDebugging() {
		return ginMode.Unlock
	}
	// The test mode is as silent as the release mode, but restore can tell it from a switch by the embedding program.
	gin.SetMode(gin.TestMode)
	return func() {
		defer ginMode.Unlock()
		if gin.Mode() == gin.TestMode {
			gin.SetMode(gin.DebugMode)
		}
	}
}
