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

const (
	topicRead = "logs"
	topicKeep = "logs-keep"
	viewName  = "logs"
)

const (
	// backupCount nodes store a node's warnings: the next reachable ones in ID order.
	keepers = 3
	// After each send, a backup gets nothing for sendPause plus pausePerByte per byte sent. A single warning thus
	// leaves immediately, while a flood is limited to 128 kB/s per backup.
	parcelPause  = 5 * time.Millisecond
	pausePerByte = 8 * time.Microsecond
	// Bounds of the exponential backoff while too few backups are reachable.
	firstRetry   = time.Second
	longestRetry = time.Minute
	// flushTimeout is how long an exiting node waits for its backups.
	lastWordsPatience = 250 * time.Millisecond
)

// Service connects a Buffer to the cluster.
type Shared struct {
	book   *Book
	node   *rpc.Registry
	self   source
	copies copies

	end  context.CancelFunc
	work sync.WaitGroup
}

type parcel struct {
	From  source  `json:"from"`
	Lines []*line `json:"lines"`
}

// NewService registers the "logs" view and its RPC handlers, and starts replicating b's warnings. The caller closes
// joined when the cluster's members are known.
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

// Close stops the service and flushes the remaining warnings to the backups.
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

// others returns the other members in circular ID order, starting after this node.
func (s *Shared) others() []rpc.Member {
	all := s.node.Members()
	slices.SortFunc(all, func(a, b rpc.Member) int { return cmp.Compare(a.ID, b.ID) })
	self := slices.IndexFunc(all, func(m rpc.Member) bool { return m.ID == s.self.ID })
	return slices.Concat(all[self+1:], all[:self])
}

// firstUp returns the first backupCount members that are not down.
func firstUp(members []rpc.Member) []rpc.Member {
	members = slices.DeleteFunc(members, func(m rpc.Member) bool { return m.Down })
	return members[:min(len(members), keepers)]
}

// fetch refills the backup store at startup with all warnings held by the preceding nodes. Otherwise a rolling restart
// would lose every warning.
func (s *Shared) fetch(ctx context.Context) {
	before := s.others()
	slices.Reverse(before)
	for _, m := range firstUp(before) {
		a, err := rpc.Ask[answer](ctx, s.node, m, topicRead, &question{Level: levelWarn, Limit: maxLimit, Bytes: maxAnswerBytes, Newest: true})
		if err != nil {
			continue // the other nodes hold mostly the same lines
		}
		for _, r := range a.Runs {
			lines := make([]*line, len(r.Lines))
			for i := range r.Lines {
				lines[i] = new(r.Lines[i].line) // copy, so that one line does not pin the whole reply
			}
			s.keep(r.source, lines)
		}
	}
}

// flush sends all warnings to the backups, waiting at most flushTimeout.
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
		sent.Go(func() { // on failure, try the next node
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

// backupState is the replication progress of one backup node.
type keeper struct {
	has    uint64 // number of the last acknowledged warning
	busy   bool   // a send, or the pause after it, is in progress
	failed bool   // the next node substitutes for it until the retry
}

// delivery is the result of a send to a backup.
type delivery struct {
	to   *keeper
	last uint64 // number of the last line sent
	err  error
}

// replicate sends new warnings to the backups until ctx ends. Each backup proceeds independently, so a hung one delays
// no other. Failures are not logged, because that warning would need replicating too.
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
		if idle+busy == 0 && !pause(ctx, 10*parcelPause) { // throttle wake-ups when there are no backups
			return
		}
	}
}

// dispatch starts a send to each idle backup that is behind. It returns the number of idle and busy backups afterwards,
// and whether there are enough backups.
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

// deliver sends lines, waits out the rate limit, and reports the result on delivered.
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

// pause sleeps for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
