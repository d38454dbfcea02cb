package program

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// Generator makes the jobs of one seed.
type Generator struct {
	rnd     *rand.Rand
	weights map[Feature]float64
	labels  int
	budget  int // how many more instructions with parts the present job and its children may have
}

// New returns a generator. Each seed leaves out some features and prefers others. So rare combinations come more often than
// if all programs had all features.
func New(seed uint64, without Features) *Generator {
	g := &Generator{rnd: rand.New(rand.NewPCG(seed, 41)), weights: map[Feature]float64{}}
	for _, f := range AllFeatures() {
		if weight := pick(g, 0, 1, 1, preferred); !slices.Contains(without, f) {
			g.weights[f] = weight
		}
	}
	return g
}

// preferred is the weight of a feature that a seed prefers.
const preferred = 2.5

// Prefer makes features more frequent in the next jobs.
func (g *Generator) Prefer(features ...Feature) {
	for _, f := range features {
		if _, allowed := g.weights[f]; allowed {
			g.weights[f] = preferred
		}
	}
}

// Job returns the next job for a user to ask for.
func (g *Generator) Job() *Job {
	g.budget = 1 + g.rnd.IntN(5)
	return g.job(position{depth: 2, generations: 2, hears: true})
}

// position says what an instruction may be.
type position struct {
	depth       int    // how deep its parts may nest
	generations int    // of children
	prefix      string // makes the names of its branch unique
	hears       bool   // an inbox can get messages, and the agent then learns of them
	top         bool   // a failure ends the agent directly
	caught      bool   // the run of the user survives a failure
	timed       bool   // the job has a timeout
	unattended  bool   // nobody waits for the job
}

// inside returns the position of a part. Its names are its own, because a retry can take another path to it.
func (g *Generator) inside(at position) position {
	at.depth, at.prefix = at.depth-1, g.label("b")+"."
	return at
}

// kind is one way to continue a sequence.
type kind struct {
	feature Feature // empty: all programs have it
	weight  float64
	fits    func(*Generator, position) bool
	make    func(*Generator, position) Program
}

func kinds() []kind {
	anywhere := func(*Generator, position) bool { return true }
	nests := func(g *Generator, at position) bool { return at.depth > 0 && g.budget > 0 }
	return []kind{
		{"", 6, anywhere, func(g *Generator, at position) Program { return Program{g.step(OpStep, at)} }},
		{"tool", 2, anywhere, (*Generator).tool},
		{"nap", 1.5, anywhere, func(g *Generator, at position) Program { return Program{g.nap(at)} }},
		{"inbox", 2, func(_ *Generator, at position) bool { return at.hears }, func(g *Generator, at position) Program { return Program{g.inbox(at)} }},
		{"call", 3, (*Generator).mayCall, (*Generator).subAgent},
		{"defer", 1.5, (*Generator).mayCall, (*Generator).cleanup},
		{"nest", 2, nests, func(g *Generator, at position) Program { return Program{g.nest(OpStep, at, g.sequence)} }},
		{"parallel", 2, nests, (*Generator).parallel},
		{"race", 1.5, (*Generator).mayRace, (*Generator).race},
		{"try", 1.5, nests, (*Generator).try},
	}
}

func (g *Generator) job(at position) *Job {
	j := &Job{Label: g.label("job")}
	if g.has("limit", 0.3) {
		most := pick(g, 1, 1, 2)
		j.Limit = &Limit{Key: fmt.Sprint("limit", most), Max: most}
	}
	if !at.unattended && g.has("timeout", 0.15) {
		j.TimeoutMs = g.ms(1000, 9000)
	}
	at.prefix, at.top, at.timed = "", true, j.TimeoutMs > 0
	j.Program = g.sequence(at)
	switch {
	case !at.unattended && g.has("question", 0.25):
		g.interrupt(j, at)
	case g.has("failure", 0.03) || at.caught && g.has("failure", 0.1):
		j.Program = append(j.Program, &Instruction{Op: OpFail, Label: g.label("fail"), Panics: g.has("panic", 0.3)})
	}
	return j
}

// interrupt lets a job end with an approval. The run with the decision pays, and can fail after that.
func (g *Generator) interrupt(j *Job, at position) {
	at.hears, at.timed, at.depth = false, false, 1
	pay := g.step(OpTool, at)
	if pay.Once = pay.Once || g.has("once", 0.7); g.mayCall(at) && g.has("nest", 0.25) {
		pay = g.nest(OpTool, at, g.sequence)
	}
	raising := g.named(OpStep, at)
	raising.Asks, raising.Calls = true, []string{pay.Name}
	if g.has("expiry", 0.3) {
		raising.ExpiresMs = g.ms(300, 3000)
	}
	at = g.inside(at)
	j.Program, j.Answered = append(j.Program, raising), append(Program{pay}, g.sequence(at)...)
	if g.has("outage", 0.4) {
		j.Answered = append(j.Answered, g.outage(at))
	}
}

func (g *Generator) sequence(at position) (p Program) {
	for range 1 + g.rnd.IntN(1+max(at.depth, 0)) {
		p = append(p, g.kind(at).make(g, at)...)
	}
	return p
}

func (g *Generator) kind(at position) (chosen kind) {
	sum := 0.0
	for _, k := range kinds() {
		if k.feature != "" {
			k.weight *= g.weights[k.feature]
		}
		if !k.fits(g, at) {
			continue
		}
		if sum += k.weight; g.rnd.Float64()*sum < k.weight {
			chosen = k
		}
	}
	return chosen
}

// named returns a step of any kind without options.
func (g *Generator) named(op Op, at position) *Instruction {
	it := &Instruction{Op: op, Label: g.label(string(op)), Name: at.prefix + pick(g, "x", "y"), Uncaught: true}
	if op == OpTool {
		it.Name = it.Label
	}
	return it
}

// step returns a step or a tool without inner steps.
func (g *Generator) step(op Op, at position) *Instruction {
	it := g.named(op, at)
	it.Ms, it.JSON = g.ms(0, pick[int64](g, 20, 400, 400)), g.chance(0.2)
	if g.has("slow", 0.18) {
		it.Ms = slowMs + g.ms(1, 1500)
	}
	it.Speaks = op == OpStep && g.chance(0.4)
	it.Thinks = it.Speaks && g.has("think", 0.2)
	if it.Once = g.has("once", 0.2); it.Once {
		it.Uncaught = g.chance(0.2)
	}
	if g.has("timeout", 0.1) {
		it.TimeoutMs = it.Ms + g.ms(1, 1000)
	}
	switch {
	case g.has("flaky", 0.12):
		it.Flaky, it.Retry, it.Code = 1+g.rnd.IntN(2), g.retry(3), Busy
		g.mayHang(it, false)
	case g.has("outage", 0.1):
		it.Outage = true
		g.breakStep(it, at)
	case g.has("failure", 0.06) || at.caught && g.has("failure", 0.25):
		it.Fails, it.Uncaught = true, at.caught
		g.breakStep(it, at)
	}
	return it
}

// outage returns a step that fails until somebody repairs it.
func (g *Generator) outage(at position) *Instruction {
	it := g.named(OpStep, at)
	it.Outage, it.Ms = true, g.ms(0, 400)
	g.breakStep(it, at)
	return it
}

// breakStep says how a step fails.
func (g *Generator) breakStep(it *Instruction, at position) {
	switch it.Code = pick(g, Busy, Declined); {
	case g.mayHang(it, at.timed):
	case g.has("panic", 0.15):
		it.Panics = true
	case it.Outage && g.has("crash", 0.12):
		it.Crashes = true
	case g.chance(0.4):
		it.Retry = g.retry(2)
	}
}

// mayHang sometimes lets a step fail by its timeout, or by that of its job.
func (g *Generator) mayHang(it *Instruction, timed bool) bool {
	if it.Hangs = g.weights["timeout"] > 0 && g.has("hang", 0.25); it.Hangs && !timed {
		it.TimeoutMs = it.Ms + g.ms(1, 1000)
	}
	return it.Hangs
}

func (g *Generator) retry(attempts int) *Retry {
	r := &Retry{Attempts: attempts, DelayMs: g.ms(10, 400)}
	if attempts == 2 && g.has("long", 0.1) {
		r.DelayMs += keptMs
	}
	if g.has("when", 0.4) {
		r.Unless = Declined
	}
	return r
}

// nest returns a step or a tool with inner steps.
func (g *Generator) nest(op Op, at position, inner func(position) Program) *Instruction {
	g.budget--
	it := g.named(op, at)
	it.Ms, it.Speaks = g.ms(0, 200), op == OpStep && g.chance(0.2)
	switch {
	case g.has("once", 0.1):
		it.Once, it.Uncaught = true, false
	case g.has("flaky", 0.2):
		it.Flaky, it.Retry, it.Code = 1, g.retry(2), Busy
	}
	if g.has("timeout", 0.15) {
		it.TimeoutMs, it.Uncaught = g.ms(300, 4000), it.Uncaught && at.caught
	}
	at.depth, at.prefix, at.top = at.depth-1, "", false
	at.hears = at.hears && !it.Once && it.TimeoutMs == 0
	it.Inner = inner(at)
	return it
}

func (g *Generator) tool(at position) Program {
	return g.called(at, func() *Instruction { return g.step(OpTool, at) })
}

// called returns a tool behind the step that makes its call.
func (g *Generator) called(at position, tool func() *Instruction) Program {
	model, it := g.named(OpStep, at), tool()
	model.Speaks, model.Calls = true, []string{it.Name}
	return Program{model, it}
}

func (g *Generator) nap(at position) *Instruction {
	it := g.named(OpNap, at)
	it.Ms = g.waitMs()
	return it
}

func (g *Generator) inbox(at position) *Instruction {
	it := g.named(OpInbox, at)
	if g.chance(0.7) {
		it.WaitMs = g.waitMs()
	}
	return it
}

func (g *Generator) waitMs() int64 {
	if g.has("long", 0.25) {
		return keptMs + g.ms(100, 1500)
	}
	return g.ms(1, 2000)
}

func (g *Generator) mayCall(at position) bool { return at.generations > 0 && g.budget > 0 }

func (g *Generator) call(at position) *Instruction {
	g.budget--
	it := g.named(OpCall, at)
	it.Uncaught = g.chance(0.8)
	it.Child = g.job(position{depth: 1, generations: at.generations - 1, caught: at.caught || !it.Uncaught})
	return it
}

// subAgent returns a call. Adapters make their calls inside tools, and the host then keeps the run.
func (g *Generator) subAgent(at position) Program {
	call := func(at position) Program { return Program{g.call(at)} }
	switch {
	case !g.has("nest", 0.5):
		return call(at)
	case g.has("tool", 0.4):
		return g.called(at, func() *Instruction { return g.nest(OpTool, at, call) })
	}
	return Program{g.nest(OpStep, at, call)}
}

func (g *Generator) cleanup(at position) Program {
	g.budget--
	it := g.named(OpDefer, at)
	it.On = pick(g, nil, nil, []string{"cancelled"}, []string{"failed", "cancelled"}, []string{"completed"})
	it.Child = g.job(position{generations: at.generations - 1, unattended: true})
	return Program{it}
}

func (g *Generator) parallel(at position) Program {
	g.budget--
	it := &Instruction{Op: OpParallel, Label: g.label("parallel"), Eager: at.top && g.has("eager", 0.35)}
	for range pick(g, 2, 2, 3) {
		it.Branches = append(it.Branches, g.sequence(g.inside(at)))
	}
	if g.has("outage", 0.2) {
		it.Branches = append(it.Branches, Program{g.outage(g.inside(at))})
	}
	return Program{it}
}

// racers returns the waits that can race against a nap.
func (g *Generator) racers(at position) (waits []func(position) *Instruction) {
	if g.weights["call"] > 0 && g.mayCall(at) {
		waits = append(waits, g.call)
	}
	if g.weights["inbox"] > 0 && at.hears {
		waits = append(waits, g.inbox)
	}
	return waits
}

func (g *Generator) mayRace(at position) bool { return g.weights["nap"] > 0 && len(g.racers(at)) > 0 }

func (g *Generator) race(at position) Program {
	wait := pick(g, g.racers(at)...)
	return Program{{Op: OpRace, Label: g.label("race"), Cancels: true, Branches: []Program{{wait(g.inside(at))}, {g.nap(g.inside(at))}}}}
}

// try returns a fallback, or a compensation that throws the failure on.
func (g *Generator) try(at position) Program {
	g.budget--
	it := &Instruction{Op: OpTry, Label: g.label("try"), Rethrows: g.chance(0.4)}
	at.top = false
	inner := g.inside(at)
	inner.caught = at.caught || !it.Rethrows
	if it.Inner = g.sequence(inner); g.has("outage", 0.4) {
		it.Inner = append(it.Inner, g.outage(inner))
	}
	at.depth, at.hears = 1, false
	it.Catch = g.sequence(g.inside(at))
	return Program{it}
}

func (g *Generator) label(prefix string) string {
	g.labels++
	return fmt.Sprint(prefix, g.labels)
}

// has decides whether to use a feature. p is the chance for a seed that neither lacks nor prefers it.
func (g *Generator) has(f Feature, p float64) bool {
	if features[f] == nil {
		panic("program: there is no feature " + f)
	}
	return g.chance(p * g.weights[f])
}

func (g *Generator) chance(p float64) bool { return g.rnd.Float64() < p }

func (g *Generator) ms(least, most int64) int64 { return least + g.rnd.Int64N(most-least+1) }

func pick[T any](g *Generator, choices ...T) T { return choices[g.rnd.IntN(len(choices))] }
