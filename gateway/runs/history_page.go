package runs

import (
	"strconv"

	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// pageOf reads which page of a conversation's history a request wants. A page is counted in turns: a message of the user, and all
// messages up to the next one. Without the parameter turns, Turns is 0, and the request wants all of them. before and from are
// the nextCursor of an earlier page: the new page ends, or begins, where that one begins.
func pageOf(q *request.Query) projection.PageQuery {
	page := projection.PageQuery{Turns: q.Count("turns", 0, 1, maxMessages), Before: q.Text("before"), From: q.Text("from")}
	if page.Turns == 0 && page.Before != "" {
		q.Fail("before", "needs turns")
	}
	return page
}

// appendPage appends the turns that the request has selected (part) from a history, and says how to get the older ones.
func (part selection) appendPage(dst []byte, transcript projection.Fold) ([]byte, error) {
	page, err := projection.ListHistory(transcript).Page(part.page)
	if err != nil {
		return nil, response.Invalid("query", "before", "names a turn that this branch does not have. After an edit or a deletion, begin again with the newest turns")
	}
	// known says which messages the reader has from an earlier response. They are left out.
	if part.known != nil {
		dst = part.known.Append(dst, "messages", page)
	} else {
		dst = page.AppendAll(dst)
	}
	if page.Next != "" {
		dst = response.AppendString(append(dst, `,"nextCursor":`...), page.Next)
	}
	return strconv.AppendInt(append(dst, `,"messagesOmitted":`...), int64(page.Omitted), 10), nil
}
