package longscript

import (
	"bytes"
	"hash/maphash"

	"github.com/ringcache/ringcache/server/resp"
)

// Guessed replies.
//
// Most calls of a typical script get the same reply in every run: no lock, not paused, one element removed. Like a
// branch predictor, the coordinator learns those replies, and an inline run goes on with them instead of waiting. The
// batch then checks them. After a wrong guess, the attempt is rolled back, and the script restarts without guesses.

const (
	maxSites        = 1 << 14 // in a history; beyond this, it starts anew
	maxGuessedReply = 64      // bytes
	// minUsedReplies is how many replies a run must use to gain from guesses, since their batch cannot prepare early.
	minUsedReplies = 3
	// A site earns a point for each repeated reply. A restart costs far more than a guess saves, hence the penalty.
	guessScore, maxScore, minScore, missPenalty = 16, 64, -48, 64
)

// site identifies a call across runs. It is a hash of the script, its user, and the commands called so far.
type site uint64

var siteSeed = maphash.MakeSeed()

// firstSite returns the site before the first call. No script may see the replies of another user, even as a guess.
func (w *Work) firstSite() site {
	names := [3]string{w.script.SHA, w.row.Name}
	if user := w.caller.User; user != nil {
		names[2] = user.Name()
	}
	return site(maphash.Comparable(siteSeed, names))
}

func (s site) next(c *call) site {
	return site(maphash.Comparable(siteSeed, [...]uint64{uint64(s), uint64(c.Row.Index()), uint64(c.DB), uint64(c.Proto)}))
}

// history holds the last reply at each site.
type history map[site]*lastReply

type lastReply struct {
	reply []byte // empty if it must not be guessed
	score int
}

// guess returns the reply that a call will probably get, and queues the call. It returns nil if it has done neither.
func (a *attempt) guess(c *call) []byte {
	logged := &a.replay.log[len(a.replay.log)-1]
	last := a.w.runner.history[logged.site]
	confident := last != nil && last.score >= guessScore && !a.w.guessedWrong
	if !confident {
		return nil
	}
	if c.deferrable() || !c.batchable() || c.Row.ReturnsData(c.Args) {
		return nil
	}
	a.batch.guesses, a.script.Speculative, a.w.unchecked = true, true, a.replay.log
	logged.reply = bytes.Clone(last.reply)
	return a.batch.add(c, logged.reply)
}

// learn records a finished attempt that began inline. One that outgrew the inline limits may fit them with guesses, so
// it counts as slow only once there is nothing left to learn.
func (a *attempt) learn() {
	r := &a.replay
	if r.runs == 0 {
		return
	}
	learning := a.w.runner.history.learn(r.log, gainOf(r.log, a.writes.any()))
	a.w.script.Replays.Record(a.inline || learning)
	a.w.script.OnlyRead.Store(!a.writes.any())
	*r = replayLog{}
}

// gainOf returns 1 if a finished run would gain from guesses, or else -1. A read-only run would not, because a
// transaction with guesses always needs prepare records.
func gainOf(log []call, writes bool) int {
	used := 0
	for i := range log {
		if !log[i].unused {
			used++
		}
	}
	if writes && used >= minUsedReplies {
		return 1
	}
	return -1
}

// learn records the replies of an attempt's inline runs. Each repeated reply earns gain points. It reports
// whether a reply is about to be guessed.
func (h history) learn(log []call, gain int) (learning bool) {
	if len(h) > maxSites {
		clear(h)
	}
	for i := range log {
		c := &log[i]
		switch last := h[c.site]; {
		case last != nil && bytes.Equal(last.reply, c.reply):
			last.score = min(max(last.score+gain, minScore), maxScore)
			nearsGuess := gain > 0 && last.score > 0 && last.score <= guessScore
			learning = learning || nearsGuess
		case last != nil:
			last.reply, last.score = appendGuessable(last.reply[:0], c.reply), max(last.score-missPenalty, minScore)
		case gain > 0:
			h[c.site] = &lastReply{reply: appendGuessable(nil, c.reply)}
		}
	}
	return learning
}

func appendGuessable(dst, reply []byte) []byte {
	if len(reply) > maxGuessedReply || resp.IsError(reply) {
		return dst
	}
	return append(dst, reply...)
}
