package main

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/gateway"
)

func TestWarningsOfIgnoredNamesAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var cfg gateway.Config
		warnOfIgnored(textLogger(&log))(&cfg)
		for period := 1; period <= 2; period++ {
			for i := range 100 {
				cfg.OnIgnored("POST /v1/runs", "messages")
				cfg.OnIgnored("GET /v1/runs", strconv.Itoa(i))
			}
			if strings.Count(log.String(), "messages") != period || strings.Count(log.String(), "\n") != period*warningsPerPeriod {
				t.Fatalf("after period %d:\n%s", period, &log)
			}
			time.Sleep(warningPeriod)
		}
	})
}
