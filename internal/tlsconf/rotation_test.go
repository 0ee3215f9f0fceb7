package tlsconf

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func linked(a, b *Source) bool {
	_, in := handshake(a.Bus().Server, b.Bus().Client)
	_, out := handshake(b.Bus().Server, a.Bus().Client)
	return in == nil && out == nil
}

func TestRotationKeepsTheLink(t *testing.T) {
	withCA, _, _ := newFiles(t)
	next, _, _ := newFiles(t)
	for name, old := range map[string]Options{"another CA": withCA, "the first CA": {Bus: true}} {
		a, b, stale := must(NewSource(old)), must(NewSource(old)), must(NewSource(old))
		expect := func(when string, want Needs) {
			t.Helper()
			bus := a.Bus()
			got, byLabels := bus.NeedsOf(b.Bus().Answer(bus.Proposal())), bus.NeedsOfLabels(b.Bus().Labels())
			if got != want || old == withCA && byLabels != want || !linked(a, b) {
				t.Fatalf("%s, %s: needs %+v, by labels %+v, linked %v", name, when, got, byLabels, linked(a, b))
			}
		}
		check(a.Update(next))
		expect("one has reloaded", Needs{OldCert: old == withCA, OldCA: true})
		if _, err := handshake(a.Clients(), clientOf(next, next.Pair)); err != nil {
			t.Errorf("%s: clients wait for the rotation: %v", name, err)
		}
		check(b.Update(next))
		expect("both have reloaded", Needs{OldCA: true})
		a.Advance(a.Bus(), PresentsNew)
		expect("one has switched", Needs{OldCA: true})
		b.Advance(b.Bus(), Settled)
		expect("the other has finished", Needs{NewCert: true})
		a.Advance(a.Bus(), Settled)
		if !linked(a, b) || a.Bus().Answer(Proposal{Old: stale.Bus().files.chains()}).AcceptsOld {
			t.Errorf("%s: the link is broken, or the old certificate is still accepted", name)
		}
	}
}

func TestReloadsDuringRotation(t *testing.T) {
	old, _, _ := newFiles(t)
	second, _, _ := newFiles(t)
	third, _, _ := newFiles(t)
	s, peer := must(NewSource(old)), must(NewSource(old))
	for i, o := range []Options{second, third, old} {
		surveyed := s.Bus()
		check(s.Update(o))
		if s.Advance(surveyed, Settled); s.Bus().Stage == Settled || !linked(s, peer) || s.Err() != nil {
			t.Fatalf("reload %d: stage %d, %v", i, s.Bus().Stage, s.Err())
		}
	}
	s.now = func() time.Time { return time.Now().Add(2 * overdueAfter) }
	if !errors.Is(s.Err(), errOverdue) {
		t.Errorf("an overdue rotation: %v", s.Err())
	}
	if s.Advance(s.Bus(), Settled); s.Err() != nil || len(s.Bus().CAs) != 1 {
		t.Errorf("at the end: %d CAs, %v", len(s.Bus().CAs), s.Err())
	}
}

func TestHarmlessReloadDoesNotWait(t *testing.T) {
	o, ca, _ := newFiles(t)
	s := must(NewSource(o))
	check(issue(ca, 0).Write(o.Pair.CertFile, o.Pair.KeyFile))
	write(o.CAFile, ca.CertPEM, must(NewCA("next", 0)).CertPEM)
	if !must(s.Reload()) || s.Bus().Stage != Settled {
		t.Errorf("stage %d", s.Bus().Stage)
	}
}

func TestExpiredCertificateIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, _, _ := newFiles(t)
		s := must(NewSource(old))
		<-time.After(2 * year)
		next, _, _ := newFiles(t)
		if check(s.Update(next)); s.Bus().Stage != PresentsNew {
			t.Errorf("stage %d", s.Bus().Stage)
		}
	})
}

func FuzzProposal(f *testing.F) {
	ca, foreign := must(NewCA("CA", 0)), issue(must(NewCA("CA", 0)), 0).TLS.Leaf.Raw
	b := must(newBus(must(baseConfig("", "")), &material{server: &issue(ca, 0).TLS, cas: chainOf(&ca.TLS)}, true))
	f.Add(foreign, foreign)
	f.Fuzz(func(t *testing.T, listener, dialer []byte) {
		c := Chains{listener, dialer}
		if r := b.Answer(Proposal{c, c}); r.AcceptsOld || r.AcceptsNew || b.NeedsOf(Reply{Presents: c}).OldCA {
			t.Error("a foreign chain is accepted")
		}
	})
}
