package continuation

import "math"

// moment is a point in the history of a [scope], such as the call or the end of a step. A retry compares moments to see whether the
// program can have called one step because of another step's outcome, which is its result or failure.
type moment struct {
	position int // among all records
	results  int // how many outcomes the scope's function had got
}

// after reports whether a step that was called at m can depend on an outcome. The order of the records is not enough, because an outcome
// can be stored before the function has got it. So the number of results is compared too.
func (m moment) after(outcome moment) bool {
	return m.position > outcome.position && m.results >= outcome.results
}

// orLater returns a moment that is after each outcome that m or other is after.
func (m moment) orLater(other moment) moment {
	return moment{max(m.position, other.position), max(m.results, other.results)}
}

// never is a moment after all records. As the moment of a failure, it means that there is none.
var never = moment{math.MaxInt, math.MaxInt}

// momentAt returns the moment of the record that is being added.
func (s *scope) momentAt(position int) moment { return moment{position, len(s.outcomes)} }
