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
	backupCount = 3
	// After each send, a backup gets nothing for sendPause plus pausePerByte per byte sent. A single warning thus
	// leaves immediately, while a flood is limited to 128 kB/s per backup.
	sendPause    = 5 * time.Millisecond
	pausePerByte = 8 * time.Microsecond
	// Bounds of the exponential backoff while too few backups are reachable.
	firstRetry   = time.Second
	longestRetry = time.Minute
	// flushTimeout is how long an exiting node waits for its backups.
	flushTimeout = 250 * time.Millisecond
)

// Service connects a Buffer to the cluster.
type Service struct {
	buf     *Buffer
	node    *rpc.Registry
	self    source
	backups backupStore

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

type backupRequest struct {
	From  source  `json:"from"`
	Lines []*line `json:"lines"`
}

// NewService registers the "logs" view and its RPC handlers, and starts replicating b's warnings. The caller closes
// joined when the cluster's members are known.
func NewService(b *Buffer, n *rpc.Registry, joined <-chan struct{}) *Service {
	ctx, end := context.WithCancel(context.Background())
	s := &Service{buf: b, node: n, self: source{b.run, n.Self().ID, n.Self().Addr}, cancel: end}
	s.backups.runs = map[uint64]*backupRun{}
	rpc.HandleTopic(n, topicRead, func(_ context.Context, _ ring.NodeID, q readRequest) (*readReply, error) { return s.read(&q), nil })
	rpc.HandleTopic(n, topicKeep, func(_ context.Context, _ ring.NodeID, p backupRequest) (struct{}, error) {
		s.storeBackup(p.From, p.Lines)
		return struct{}{}, nil
	})
	rpc.HandleView(n, viewName, s.view)
	b.service.Store(s)
	s.wg.Go(func() { s.replicate(ctx) })
	s.wg.Go(func() {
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
func (s *Service) Close() {
	s.buf.service.CompareAndSwap(s, nil)
	s.cancel()
	s.wg.Wait()
	s.flush()
}

func (s *Service) storeBackup(from source, lines []*line) {
	if from.Run != s.self.Run {
		s.backups.add(from, lines)
	}
}

// others returns the other members in circular ID order, starting after this node.
func (s *Service) others() []rpc.Member {
	all := s.node.Members()
	slices.SortFunc(all, func(a, b rpc.Member) int { return cmp.Compare(a.ID, b.ID) })
	self := slices.IndexFunc(all, func(m rpc.Member) bool { return m.ID == s.self.ID })
	return slices.Concat(all[self+1:], all[:self])
}

// firstUp returns the first backupCount members that are not down.
func firstUp(members []rpc.Member) []rpc.Member {
	members = slices.DeleteFunc(members, func(m rpc.Member) bool { return m.Down })
	return members[:min(len(members), backupCount)]
}

// fetch refills the backup store at startup with all warnings held by the preceding nodes. Otherwise a rolling restart
// would lose every warning.
func (s *Service) fetch(ctx context.Context) {
	before := s.others()
	slices.Reverse(before)
	for _, m := range firstUp(before) {
		a, err := rpc.Ask[readReply](ctx, s.node, m, topicRead, &readRequest{Level: levelWarn, Limit: maxLimit, Bytes: maxReplyBytes, Newest: true})
		if err != nil {
			continue // the other nodes hold mostly the same lines
		}
		for _, r := range a.Runs {
			lines := make([]*line, len(r.Lines))
			for i := range r.Lines {
				lines[i] = new(r.Lines[i].line) // copy, so that one line does not pin the whole reply
			}
			s.storeBackup(r.source, lines)
		}
	}
}

// flush sends all warnings to the backups, waiting at most flushTimeout.
func (s *Service) flush() {
	lines := s.buf.warningsAfter(0)
	if len(lines) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	others := s.others()
	var sent sync.WaitGroup
	var tried atomic.Int64
	for range backupCount {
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

func (s *Service) send(ctx context.Context, to rpc.Member, lines []*line) error {
	_, err := rpc.Ask[struct{}](ctx, s.node, to, topicKeep, backupRequest{s.self, lines})
	return err
}

// backupState is the replication progress of one backup node.
type backupState struct {
	acked  uint64 // number of the last acknowledged warning
	busy   bool   // a send, or the pause after it, is in progress
	failed bool   // the last send failed; the next node in ID order is used until the retry
}

// delivery is the result of a send to a backup.
type delivery struct {
	to   *backupState
	last uint64 // number of the last line sent
	err  error
}

// replicate sends new warnings to the backups until ctx ends. Each backup proceeds independently, so a hung one delays
// no other. Failures are not logged, because that warning would need replicating too.
func (s *Service) replicate(ctx context.Context) {
	known := map[ring.NodeID]*backupState{}
	delivered := make(chan delivery)
	var retry <-chan time.Time
	wait := firstRetry
	for warned := s.buf.warned; ; {
		select {
		case <-ctx.Done():
			return
		case <-warned:
		case d := <-delivered:
			if d.to.busy, d.to.failed = false, d.err != nil; d.err == nil {
				d.to.acked = d.last
			}
		case <-retry:
			retry, wait = nil, min(2*wait, longestRetry)
			for _, k := range known {
				k.failed = false
			}
		}
		idle, busy, enough := s.dispatch(ctx, known, delivered)
		if warned = s.buf.warned; idle == 0 && busy > 0 {
			warned = nil // a flood must not wake this goroutine for each line
		}
		switch {
		case !enough && retry == nil:
			retry = time.After(wait)
		case enough && busy == 0:
			wait = firstRetry
		}
		if idle+busy == 0 && !pause(ctx, 10*sendPause) { // throttle wake-ups when there are no backups
			return
		}
	}
}

// dispatch starts a send to each idle backup that is behind. It returns the number of idle and busy backups afterwards,
// and whether there are enough backups.
func (s *Service) dispatch(ctx context.Context, known map[ring.NodeID]*backupState, delivered chan<- delivery) (idle, busy int, enough bool) {
	others := s.others()
	maps.DeleteFunc(known, func(id ring.NodeID, _ *backupState) bool {
		return !slices.ContainsFunc(others, func(m rpc.Member) bool { return m.ID == id })
	})
	needed := min(backupCount, len(others))
	for _, m := range firstUp(slices.DeleteFunc(others, func(m rpc.Member) bool { return known[m.ID] != nil && known[m.ID].failed })) {
		k := known[m.ID]
		if k == nil {
			k = &backupState{}
			known[m.ID] = k
		}
		if !k.busy {
			if lines := s.buf.warningsAfter(k.acked); len(lines) > 0 {
				k.busy = true
				s.wg.Go(func() { s.deliver(ctx, m, k, lines, delivered) })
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
func (s *Service) deliver(ctx context.Context, to rpc.Member, k *backupState, lines []*line, delivered chan<- delivery) {
	d := delivery{k, lines[len(lines)-1].Pos.number(), s.send(ctx, to, lines)}
	if d.err == nil {
		rest := sendPause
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
