package boot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// During a CA rotation (see package tlsconf), a node surveys the other members. It presents its new certificate once
// none needs the old one, and drops the old CA once none presents a certificate from it. The node asks them directly,
// because there may be no leader until it switches: members that have restarted know only the new CA.

const (
	rotationCall = "tls-rotation"

	surveyTimeout  = 2 * time.Second // of each call
	surveyParallel = 64
	// surveyPausePerMember spaces the surveys, so that the calls per second do not grow with the cluster.
	surveyPausePerMember = 50 * time.Millisecond

	// tryOtherCertAfter is how long members must be unreachable before the node tries its other certificate.
	tryOtherCertAfter = 3 * time.Second
	// ignoreDownAfter is how long a member must be down before a rotation completes without it.
	ignoreDownAfter = 30 * time.Second

	maxNamedMembers = 3 // in the status
)

// survey lists the members that constrain a rotation, by address.
type survey struct {
	needOldCert, needNewCert, needOldCA, unreachable []string

	rejected bool // an unreachable member runs, but the handshake fails
}

func (s *survey) add(addr string, needs tlsconf.Needs, err error) {
	if err != nil {
		s.unreachable, s.rejected = append(s.unreachable, addr), s.rejected || errors.Is(err, bus.ErrSecret)
		return
	}
	if needs.OldCert {
		s.needOldCert = append(s.needOldCert, addr)
	}
	if needs.NewCert {
		s.needNewCert = append(s.needNewCert, addr)
	}
	if needs.OldCA {
		s.needOldCA = append(s.needOldCA, addr)
	}
}

// waitingFor returns what keeps the rotation from completing, or "".
func (s *survey) waitingFor() string {
	switch {
	case len(s.needOldCert) > 0:
		return nameMembers(s.needOldCert) + " to trust the new CA"
	case len(s.unreachable) > 0:
		return nameMembers(s.unreachable) + " to answer"
	case len(s.needOldCA) > 0:
		return nameMembers(s.needOldCA) + " to present a certificate from the new CA"
	}
	return ""
}

func nameMembers(addrs []string) string {
	text := strings.Join(slices.Sorted(slices.Values(addrs))[:min(len(addrs), maxNamedMembers)], ", ")
	if more := len(addrs) - maxNamedMembers; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// caRotation is the state between two surveys.
type caRotation struct {
	nextSurvey time.Time
	stuckSince time.Time // since when the other certificate might reach more members, or zero
}

// next returns the stage that the survey allows.
func (r *caRotation) next(stage tlsconf.Stage, s *survey, now time.Time) tlsconf.Stage {
	stuckSince := r.stuckSince
	r.stuckSince = time.Time{}
	switch {
	case s.waitingFor() == "":
		return tlsconf.Settled
	case len(s.needOldCert) > 0 && len(s.needNewCert) > 0:
		return stage
	case len(s.needOldCert) > 0:
		return tlsconf.PresentsOld
	case len(s.needNewCert) > 0, len(s.unreachable) == 0:
		return tlsconf.PresentsNew
	}
	// Either certificate suits the reachable members. A silent one may have restarted with the new files, and keep its
	// port closed while it is refused. One that still runs with the old files rejects the new certificate.
	switch {
	case stage == tlsconf.PresentsNew && !s.rejected:
	case stuckSince.IsZero():
		r.stuckSince = now
	case now.Sub(stuckSince) < tryOtherCertAfter:
		r.stuckSince = stuckSince
	case stage == tlsconf.PresentsOld:
		return tlsconf.PresentsNew
	default:
		return tlsconf.PresentsOld
	}
	return stage
}

// attach makes rotations wait for the members of ctl's cluster. Until then the node has no link to break.
func (b *busSecurity) attach(ctl *control.Plane) {
	b.control.Store(ctl)
	control.HandleCall(ctl, rotationCall, func(_ context.Context, _ bus.Peer, p tlsconf.Proposal) (tlsconf.Reply, error) {
		b.mu.Lock()
		enforced, mode := b.mu.certs, b.mu.policy.TLS
		b.mu.Unlock()
		if mode == bus.TLSOff {
			return tlsconf.Reply{}, nil
		}
		return enforced.Answer(p), nil
	})
}

// rotate advances the CA rotation, if there is one.
func (b *busSecurity) rotate(ctx context.Context) {
	certs := b.certs.Bus()
	if certs.Stage == tlsconf.Settled {
		b.rotation = caRotation{}
		b.setWaiting("")
		return
	}
	if time.Now().Before(b.rotation.nextSurvey) {
		return
	}
	var s survey
	if ctl := b.control.Load(); ctl != nil {
		members := ctl.OtherMembers()
		s = surveyMembers(ctx, ctl, members, certs)
		b.rotation.nextSurvey = time.Now().Add(time.Duration(len(members)) * surveyPausePerMember)
	}
	b.certs.Advance(certs, b.rotation.next(certs.Stage, &s, time.Now()))
	b.setWaiting(s.waitingFor())
	b.apply()
}

func (b *busSecurity) setWaiting(what string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch what {
	case b.mu.waiting:
	case "":
		b.log.Info("the CA rotation is complete")
	default:
		b.log.Info("the cluster bus still trusts the previous CA", "waiting_for", what)
	}
	b.mu.waiting = what
}

func surveyMembers(ctx context.Context, ctl *control.Plane, members map[ring.NodeID]string, certs *tlsconf.Bus) (s survey) {
	ids, view, proposal := slices.Collect(maps.Keys(members)), ctl.View(), certs.Proposal()
	ask := func(ctx context.Context, id ring.NodeID) (tlsconf.Needs, error) {
		reply, err := control.Call[tlsconf.Reply](ctx, ctl, id, rotationCall, proposal)
		switch reported := view.Nodes[id].Bus; {
		case !errors.Is(err, rpc.ErrUnknownCall), reported.TLS == "":
		case tlsModes[reported.TLS] == bus.TLSOff:
			return tlsconf.Needs{}, nil
		default:
			return certs.NeedsOfLabels(strings.Fields(reported.CAs), reported.Issuer), nil
		}
		return certs.NeedsOf(reply), err
	}
	rpc.Broadcast(ctx, ids, rpc.Limits{Timeout: surveyTimeout, Parallel: surveyParallel}, ask, func(i int, needs tlsconf.Needs, err error) {
		if err == nil || !longDown(view, ids[i], time.Now()) {
			s.add(members[ids[i]], needs, err)
		}
	})
	return s
}

// longDown reports whether a quorum has done without the member for ignoreDownAfter.
func longDown(view *control.View, id ring.NodeID, now time.Time) bool {
	n := view.Nodes[id]
	return view.NoQuorumSince == 0 && n.State == control.StateDown && now.Sub(time.UnixMilli(n.Outage.Since)) >= ignoreDownAfter
}
