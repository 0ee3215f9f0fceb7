package controller

import (
	"time"
)

// simLink is one direction of the path between two nodes. The zero value is healthy.
type simLink struct {
	drops     bool // packets vanish, which stalls the connections that either end has opened
	refuses   bool // a firewall rejects the connections that the sender opens
	distrusts bool // the receiver answers, but rejects the sender's certificate
	delay     time.Duration
}

// simNetwork holds the faulty links by sender and receiver.
type simNetwork map[[2]*simNode]simLink

func (s *sim) link(from, to *simNode) simLink { return s.network[[2]*simNode{from, to}] }

// sends reports whether data arrives on a connection that from has opened.
func (s *sim) sends(from, to *simNode) bool {
	l := s.link(from, to)
	return from.on() && to.on() && l == simLink{delay: l.delay}
}

// dials reports whether from gets replies to its requests.
func (s *sim) dials(from, to *simNode) bool { return s.sends(from, to) && !s.link(to, from).drops }

// connects reports whether from can open a connection, even if the handshake then fails.
func (s *sim) connects(from, to *simNode) bool {
	l := s.link(from, to)
	blocked := l.drops || l.refuses || s.link(to, from).drops
	return from.on() && to.on() && !blocked
}

func (s *sim) roundTrip(a, b *simNode) time.Duration { return s.link(a, b).delay + s.link(b, a).delay }

// fast reports whether from gets replies without a noticeable delay.
func (s *sim) fast(from, to *simNode) bool {
	return s.dials(from, to) && s.roundTrip(from, to) <= s.NodeTimeout/10
}

// impair sets the links from each of some nodes to each of others.
func (s *sim) impair(from, to []*simNode, l simLink) {
	for _, a := range from {
		for _, b := range to {
			if a != b {
				s.network[[2]*simNode{a, b}] = l
			}
		}
	}
}
