package reference

import (
	"strconv"

	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/gateway/response"
)

const errorsHead = `# Error codes

Each error of the HTTP API has one of these codes. The rules of the API say [what to do about them](api.md#errors).

`

// Errors returns the page with the code of each problem.
func Errors() string {
	var rows [][]string
	for _, code := range response.Codes() {
		p := response.NewProblem(code, "", nil)
		rows = append(rows, []string{"`" + code + "`", strconv.Itoa(p.Status()), docs.Text(p.Meaning())})
	}
	return errorsHead + docs.Table([]string{"code", "status", "meaning"}, rows)
}
