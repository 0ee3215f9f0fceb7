package logs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// The topics between nodes, and the view.
const (
	topicRead = "logs"
	topicKeep = "logs-keep"
	viewName  = "logs"
)

const (
	// keepers is how many nodes get the warnings of a node. They are those that follow it in the order of the ids, and answer.
	keepers = 3
	// After a parcel, its keeper gets nothing for parcelPause, and for pausePerByte for each of its bytes. So a single warning leaves at
	// once, and a flood takes 128 kB a second for each keeper at most.
	parcelPause  = 5 * time.Millisecond
	pausePerByte = 8 * time.Microsecond
	// While too few keepers answer, the node tries again after firstRetry. The wait doubles up to longestRetry.
	firstRetry   = time.Second
	longestRetry = time.Minute
	// lastWordsPatience is how long a node that ends waits for its keepers.
	lastWordsPatience = 250 * time.Millisecond
)

// Shared is a book that is connected to a cluster.
type Shared struct {
	book   *Book
	node   *rpc.Registry
	self   source
	copies copies

	end  context.CancelFunc
	work sync.WaitGroup
}

// parcel is what a node sends to a keeper.
type parcel struct {
	From  source  `json:"from"`
	Lines []*line `json:"lines"`
}

// Share answers the questions of other nodes about the book, offers the view of all logs, and passes warnings on. joined is closed when
// the node knows the other members.
func Share(b *Book, n *rpc.Registry, joined <-chan struct{}) *Shared {
	ctx, end := context.WithCancel(context.Background())
	s := &Shared{book: b, node: n, self: source{b.run, n.Self().ID, n.Self().Addr}, end: end}
	s.copies.runs = map[uint64]*copied{}
	rpc.HandleTopic(n, topicRead, func(_ context.Context, _ ring.NodeID, q question) (*answer, error) { return s.answer(&q), nil })
	rpc.HandleTopic(n, topicKeep, func(_ context.Context, _ ring.NodeID, p parcel) (struct{}, error) {
		s.keep(p.From, p.Lines)
		return struct{}{}, nil
	})
	rpc.HandleView(n, viewName, s.view)
	b.shared.Store(s)
	s.work.Go(func() { s.passOn(ctx) })
	s.work.Go(func() {
		select {
		case <-joined:
			signal(b.warned)
			s.fetch(ctx)
		case <-ctx.Done():
		}
	})
	return s
}

// Close gives the keepers the last warnings, and ends the work.
func (s *Shared) Close() {
	s.book.shared.CompareAndSwap(s, nil)
	s.end()
	s.work.Wait()
	s.flush()
}

func (s *Shared) keep(from source, lines []*line) {
	if from.Run != s.self.Run {
		s.copies.add(from, lines)
	}
}

// others are the other members, beginning with the one that follows this node in the order of the ids.
func (s *Shared) others() []rpc.Member {
	all := s.node.Members()
	slices.SortFunc(all, func(a, b rpc.Member) int { return cmp.Compare(a.ID, b.ID) })
	self := slices.IndexFunc(all, func(m rpc.Member) bool { return m.ID == s.self.ID })
	return slices.Concat(all[self+1:], all[:self])
}

// firstUp are the first members that are not down, as many as a node has keepers.
func firstUp(members []rpc.Member) []rpc.Member {
	members = slices.DeleteFunc(members, func(m rpc.Member) bool { return m.Down })
	return members[:min(len(members), keepers)]
}

// fetch gets the warnings that the nodes before this one have, their own and those that they keep. A node that starts has lost what it
// kept. Without this, a restart of one node after the other would leave nothing.
func (s *Shared) fetch(ctx context.Context) {
	before := s.others()
	slices.Reverse(before)
	for _, m := range firstUp(before) {
		a, err := rpc.Ask[answer](ctx, s.node, m, topicRead, &question{Level: levelWarn, Limit: maxLimit, Bytes: maxAnswerBytes, Newest: true})
		if err != nil {
			continue // the others have most of it, too
		}
		for _, r := range a.Runs {
			lines := make([]*line, len(r.Lines))
			for i := range r.Lines {
				lines[i] = new(r.Lines[i].line) // a copy, so that one line does not keep the whole answer in memory
			}
			s.keep(r.source, lines)
		}
	}
}

// flush sends all warnings to the keepers, and waits for lastWordsPatience at most.
func (s *Shared) flush() {
	lines := s.book.warningsAfter(0)
	if len(lines) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lastWordsPatience)
	defer cancel()
	others := s.others()
	var sent sync.WaitGroup
	var tried atomic.Int64
	for range keepers {
		sent.Go(func() { // the next node takes the place of one that fails
			for i := tried.Add(1) - 1; i < int64(len(others)) && ctx.Err() == nil; i = tried.Add(1) - 1 {
				if s.send(ctx, others[i], lines) == nil {
					return
				}
			}
		})
	}
	sent.Wait()
}

func (s *Shared) send(ctx context.Context, to rpc.Member, lines []*line) error {
	_, err := rpc.Ask[struct{}](ctx, s.node, to, topicKeep, parcel{s.self, lines})
	return err
}

// keeper is what passOn knows of another node.
type keeper struct {
	has    uint64 // the number of the last warning that it has taken
	busy   bool   // a parcel is on its way, or the pause behind it lasts
	failed bool   // the next node is used in its place, until it is time to try again
}

// delivery is what has become of a parcel.
type delivery struct {
	to   *keeper
	last uint64 // the number of its last line
	err  error
}

// passOn sends new warnings to the keepers until ctx ends. It sleeps while they have all. Each keeper has its own pace, so one that
// hangs does not hold up the others. Failures are not logged, because that line would have to be passed on, too.
func (s *Shared) passOn(ctx context.Context) {
	known := map[ring.NodeID]*keeper{}
	delivered := make(chan delivery)
	var retry <-chan time.Time
	wait := firstRetry
	for warned := s.book.warned; ; {
		select {
		case <-ctx.Done():
			return
		case <-warned:
		case d := <-delivered:
			if d.to.busy, d.to.failed = false, d.err != nil; d.err == nil {
				d.to.has = d.last
			}
		case <-retry:
			retry, wait = nil, min(2*wait, longestRetry)
			for _, k := range known {
				k.failed = false
			}
		}
		idle, busy, enough := s.dispatch(ctx, known, delivered)
		if warned = s.book.warned; idle == 0 && busy > 0 {
			warned = nil // a flood must not wake this goroutine for each line
		}
		switch {
		case !enough && retry == nil:
			retry = time.After(wait)
		case enough && busy == 0:
			wait = firstRetry
		}
		if idle+busy == 0 && !pause(ctx, 10*parcelPause) { // the same, for a node without keepers
			return
		}
	}
}

// dispatch starts a parcel for each keeper that lacks warnings and is not busy. It returns how many keepers are idle and busy after
// that, and whether they are as many as are needed.
func (s *Shared) dispatch(ctx context.Context, known map[ring.NodeID]*keeper, delivered chan<- delivery) (idle, busy int, enough bool) {
	others := s.others()
	maps.DeleteFunc(known, func(id ring.NodeID, _ *keeper) bool {
		return !slices.ContainsFunc(others, func(m rpc.Member) bool { return m.ID == id })
	})
	needed := min(keepers, len(others))
	for _, m := range firstUp(slices.DeleteFunc(others, func(m rpc.Member) bool { return known[m.ID] != nil && known[m.ID].failed })) {
		k := known[m.ID]
		if k == nil {
			k = &keeper{}
			known[m.ID] = k
		}
		if !k.busy {
			if lines := s.book.warningsAfter(k.has); len(lines) > 0 {
				k.busy = true
				s.work.Go(func() { s.deliver(ctx, m, k, lines, delivered) })
			}
		}
		if k.busy {
			busy++
		} else {
			idle++
		}
	}
	return idle, busy, idle+busy == needed
}

// deliver sends a parcel, makes the pause behind it, and reports.
func (s *Shared) deliver(ctx context.Context, to rpc.Member, k *keeper, lines []*line, delivered chan<- delivery) {
	d := delivery{k, lines[len(lines)-1].Place.number(), s.send(ctx, to, lines)}
	if d.err == nil {
		rest := parcelPause
		for _, l := range lines {
			rest += time.Duration(l.size()) * pausePerByte
		}
		pause(ctx, rest)
	}
	select {
	case delivered <- d:
	case <-ctx.Done():
	}
}

// pause waits for a time. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
