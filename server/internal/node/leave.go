package node

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	// leaveEvery is how often a node that leaves looks at what is there, or still to be done, here.
	leaveEvery = 5 * time.Millisecond
	// departEvery is how often it asks whether it may end: each answer costs the leader about a millisecond.
	departEvery = 20 * time.Millisecond
)

// Leave has other nodes take over what this one has the last complete copy of, and answers when that is done and other nodes send nothing here any
// more, when nobody is there to take it, or when ctx ends. Left is 0 if nothing is lost when the node ends now. The node has been leaving since a time
// on the clock of [clock.Mono].
//
// While quick says so, no copies are waited for: only those slots are handed over that others have in sync already.
func (s *Server) Leave(ctx context.Context, since time.Duration, quick func() bool) control.Departure {
	tick := time.NewTicker(departEvery)
	defer tick.Stop()
	last := control.Departure{Left: -1}
	for {
		if alone := len(s.opt.Cluster.Map().Nodes) < 2; alone || !s.leased() && s.empty() {
			return control.Departure{Safe: s.empty(), Alone: alone}
		}
		d := s.opt.Cluster.Depart(ctx, since)
		if d.Left >= 0 {
			last = d
		}
		v := s.opt.Cluster.View().Nodes[s.opt.Self.ID]
		switch {
		case d.Alone, !d.Safe && !d.Taken && d.Left >= 0 && s.empty(): // where nobody answers, another may be about to lead, and need this node for that
			d.Safe = s.empty()
			return d
		case d.Safe, v.Leaving && v.ToHandOver == 0 && quick():
			if s.linger(ctx); quick() || !s.copies.Forsaken(s.opt.Cluster.Map()) && s.handOverFunctions(ctx) {
				return d
			}
			last = control.Departure{Left: -1} // that word may be older than the end of the stream
		}
		select {
		case <-ctx.Done():
			return last
		case <-tick.C:
		}
	}
}

// Stay has a node that was leaving stay after all.
func (s *Server) Stay() { s.opt.Cluster.Stay() }

// empty reports whether there is no key here, not even in a copy, and no function.
func (s *Server) empty() bool {
	return s.copies.HasNothing() && s.owner.Scripts.Functions().Count() == 0
}

// Bounds of how long a node that has handed everything over goes on passing on what still comes.
const (
	lingerQuiet = 50 * time.Millisecond // without a request of another node, or a reply that is owed
	lingerMost  = time.Second
)

// linger waits until the other nodes know that everything has gone elsewhere: what they sent before is on its way, or has no reply yet.
func (s *Server) linger(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lingerMost)
	defer cancel()
	tick := time.NewTicker(leaveEvery)
	defer tick.Stop()
	served, since := s.usage.Totals()[stats.Served], time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		n := s.usage.Totals()
		owed := n[stats.Parked] + n[stats.Holding] + n[stats.InFlight] - n[stats.Blocked] + s.owner.Tasks[executor.SlowData].Load()
		for _, l := range s.loops {
			owed += int64(l.own.Gates())
		}
		switch now := n[stats.Served]; {
		case now != served || owed > 0:
			served, since = now, time.Now()
		case time.Since(since) >= lingerQuiet:
			return
		}
	}
}

// closeClientsTimeout bounds how long a node that stops waits for its clients to get their last replies.
const closeClientsTimeout = 2 * time.Second

// CloseClients refuses new clients, and closes each connection once it has the replies to the commands that have
// begun. After that no request takes an element that Close would lose.
func (s *Server) CloseClients() {
	s.group.CloseListeners()
	ctx, cancel := context.WithTimeout(s.ctx, closeClientsTimeout)
	defer cancel()
	for _, l := range s.loops {
		l.ev.PostWait(ctx, l.ev.Linger)
		l.ev.PostWait(ctx, l.sessions.EndSessions)
	}
	tick := time.NewTicker(leaveEvery)
	defer tick.Stop()
	for s.sessions.Clients() > 0 {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, l := range s.loops {
			l.ev.Post(l.ev.Linger)
		}
	}
}
