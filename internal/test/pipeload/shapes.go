package pipeload

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
)

const (
	hotTags  = 4       // on which all clients meet
	allTags  = 200     // including the hot ones
	queues   = 2       // on the first tags
	channels = 3       // on the first tags
	quietTag = allTags // has a further queue, which no transaction locks
	maxWidth = 40      // commands of a wide transaction
)

// generator makes the operations of one client.
type generator struct {
	*rand.Rand
	prefix string
	names  *atomic.Int64 // shared by all clients
	hot    int           // the hot tag of the current pipeline
}

func (g *generator) object(k kind, tag int) object {
	o := object{kind: k, tag: g.prefix + strconv.Itoa(tag)}
	if k == value || k == field || k == member {
		o.name = int(g.names.Add(1))
	}
	return o
}

func (g *generator) write(k kind, tag int) access { return access{object: g.object(k, tag)} }

// shared returns a write to the pipeline's hot tag.
func (g *generator) shared(k kind) access { return g.write(k, g.hot) }

// second returns a write to another hot tag, which is the same for the whole pipeline.
func (g *generator) second(k kind) access { return g.write(k, (g.hot+1)%hotTags) }

// spread returns a write to any tag.
func (g *generator) spread(k kind) access { return g.write(k, g.IntN(allTags)) }

func (g *generator) job() access { return g.write(queue, g.hot%queues) }

// wide returns a transaction with many slots.
func (g *generator) wide(read bool) []*op {
	var accesses []access
	for _, tag := range g.Perm(allTags)[:2+g.IntN(maxWidth-1)] {
		accesses = append(accesses, access{object: g.object(pick(g.Rand, list, text), tag), read: read})
	}
	return together(multi, accesses...)
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func reading(a access) access { return access{object: a.object, read: true} }

func together(f form, accesses ...access) []*op {
	return []*op{{form: f, accesses: accesses, outcome: unknown}}
}

func singly(accesses ...access) (ops []*op) {
	for _, a := range accesses {
		ops = append(ops, together(plain, a)...)
	}
	return ops
}

// shape returns the operations that an application sends for one item of a bulk load.
type shape func(g *generator) []*op

// bulkShapes fill a pipeline.
var bulkShapes = []shape{
	func(g *generator) []*op { return singly(g.spread(value), g.job()) },
	func(g *generator) []*op { return singly(g.spread(text), g.shared(list)) },
	func(g *generator) []*op { return singly(g.spread(list)) },
	func(g *generator) []*op { return singly(g.write(list, g.IntN(2*hotTags))) },
	func(g *generator) []*op { return singly(g.spread(field), g.shared(member)) },
	func(g *generator) []*op { return singly(g.spread(value), g.write(channel, g.hot%channels)) },
	func(g *generator) []*op {
		tag := g.IntN(allTags)
		return singly(g.write(stream, tag), g.write(text, tag))
	},
	func(g *generator) []*op { return together(multi, g.spread(field), g.shared(member), g.shared(text)) },
	func(g *generator) []*op { return together(multi, g.shared(text), g.second(list)) },
	func(g *generator) []*op { return together(script, g.shared(field), g.shared(list)) },
	func(g *generator) []*op { return together(undeclared, g.write(value, g.hot%queues), g.job()) },
	func(g *generator) []*op { return together(script, g.spread(member)) },
	func(g *generator) []*op { return together(script, g.shared(text), g.spread(list)) },
	func(g *generator) []*op {
		return together(script, reading(g.second(text)), g.shared(text), g.second(text))
	},
	func(g *generator) []*op { return together(function, g.spread(list)) },
	func(g *generator) []*op { return g.wide(g.IntN(3) == 0) },
}

// rareShapes interrupt a bulk load. They depend on commands in the backlog, or end a batch.
var rareShapes = []shape{
	func(g *generator) []*op { return singly(reading(g.shared(list)), reading(g.spread(list))) },
	func(g *generator) []*op { return singly(g.shared(text)) },
	func(g *generator) []*op { return singly(g.job()) },
	func(g *generator) []*op { return singly(g.spread(member), g.spread(member)) },
	func(g *generator) []*op { return singly(g.write(channel, g.IntN(channels))) },
	func(g *generator) []*op { return together(multi, reading(g.shared(text)), reading(g.second(list))) },
	func(g *generator) []*op { return together(multi, g.spread(value), g.job()) },
	func(g *generator) []*op { return together(undeclared, g.spread(text), g.shared(list)) },
	func(g *generator) []*op { return together(undeclared, g.shared(text), g.second(list)) },
	func(g *generator) []*op { return together(function, g.shared(text), g.spread(list)) },
	func(g *generator) []*op { return together(pick(g.Rand, script, script, slowScript), g.shared(list)) },
	func(g *generator) []*op {
		tag := g.IntN(channels)
		return together(pick(g.Rand, script, multi), g.write(list, tag), g.write(channel, tag))
	},
}

var allShapes = slices.Concat(bulkShapes, rareShapes)

// pipeline returns operations with about that many commands. None, some or all have another shape than bulk.
func (g *generator) pipeline(bulk shape, commands int) (ops []*op) {
	g.hot = g.IntN(hotTags)
	for otherPercent := pick(g.Rand, 0, 0, 3, 10, 100); commands > 0; {
		next := bulk
		if g.IntN(100) < otherPercent {
			next = pick(g.Rand, allShapes...)
		}
		for _, o := range next(g) {
			ops, commands = append(ops, o), commands-len(o.accesses)
		}
	}
	return ops
}
