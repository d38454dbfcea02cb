package continuation

import "github.com/runlog/runlog/projection"

// maxTranscripts limits the transcripts in memory.
const maxTranscripts = 8

// transcriptCache has the transcripts in which tool calls are looked up. After an error, it reads no more of them. Its user checks
// err once, at the end.
type transcriptCache struct {
	log       Log
	byLastRun map[*Run]projection.Fold
	empty     projection.Fold
	err       error
}

func newTranscriptCache(log Log) *transcriptCache {
	return &transcriptCache{log: log, byLastRun: map[*Run]projection.Fold{}, empty: projection.New(projection.KindTranscript)}
}

// transcript returns the transcript of the branch that ends with r. It is empty if r is nil, or if it cannot be read.
func (c *transcriptCache) transcript(r *Run) projection.Fold {
	if t := c.byLastRun[r]; t != nil {
		return t
	}
	if r == nil || c.err != nil {
		return c.empty
	}
	t, err := c.log.Transcript(r)
	if err != nil {
		c.err = err
		return c.empty
	}
	if len(c.byLastRun) >= maxTranscripts {
		clear(c.byLastRun)
	}
	c.byLastRun[r] = t
	return t
}
