package client_test

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// A page without hits can have a cursor. So the loop ends only when there is no cursor.
func ExampleClient_Search() {
	c, err := client.New(client.Config{Servers: []string{"http://127.0.0.1:4437"}})
	if err != nil {
		panic(err)
	}
	q := event.SearchQuery{Words: `certificate "has expired"`}
	for more := true; more; more = q.Cursor != "" {
		page, err := c.Search(context.Background(), q)
		if err != nil {
			panic(err)
		}
		for _, hit := range page.Hits {
			fmt.Println(hit.RunID, hit.Snippet)
		}
		q.Cursor = page.Cursor
	}
}
