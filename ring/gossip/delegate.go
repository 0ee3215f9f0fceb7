package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcache/ringcache/internal/loglimit"
	"github.com/ringcache/ringcache/ring"
)

// delegate implements memberlist's callbacks. They run under memberlist's lock, so they must not call it.
type delegate List

// logLimits rate-limits warnings caused by incoming messages, which anyone can send if there is no cluster secret.
type logLimits struct{ badMeta, conflict loglimit.Limiter }

func (d *delegate) NotifyJoin(n *memberlist.Node)   { d.update(n, Alive) }
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.update(n, Alive) }
func (d *delegate) NotifyLeave(n *memberlist.Node)  { d.update(n, Dead) }

const (
	// maxUnknownNodes limits the new non-member names per unknownNodesWindow, because memberlist keeps each for minutes
	// and they may be forged. Some must be allowed: a new member's gossip can arrive before the map does.
	maxUnknownNodes    = tableMax
	unknownNodesWindow = 10 * time.Minute
)

var errTooManyUnknown = errors.New("too many new nodes")

// NotifyAlive decides whether memberlist may add a node.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if d.cfg.Belongs(ring.NodeID(n.Name)) {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.mu.table[ring.NodeID(n.Name)]; known {
		return nil
	}
	if now := time.Now(); now.Sub(d.mu.windowStart) > unknownNodesWindow {
		d.mu.unknown, d.mu.windowStart = 0, now
	}
	if d.mu.unknown == maxUnknownNodes {
		return errTooManyUnknown
	}
	d.mu.unknown++
	return nil
}

func (d *delegate) update(n *memberlist.Node, s State) {
	m, err := decodeMeta(n.Meta)
	if err != nil {
		if leftOut, due := d.logLimits.badMeta.Allow(); due {
			d.log.Warn("a gossip member has malformed metadata", "node", n.Name, "addr", n.Address(), "err", err, "unlogged_before", leftOut)
		}
		return
	}
	m.ID, m.State = ring.NodeID(n.Name), s
	d.mu.Lock()
	if _, known := d.mu.table[m.ID]; !known && len(d.mu.table) >= tableMax {
		d.evict()
	}
	d.mu.table[m.ID] = m
	d.mu.Unlock()
	(*List)(d).push(Event{m})
}

// evict removes one node from the table, preferring non-members and then dead nodes. The caller must hold d.mu.
func (d *delegate) evict() {
	var victim ring.NodeID
	worth := 4
	for id, m := range d.mu.table {
		if id == d.cfg.Self.ID {
			continue
		}
		w := 0
		if d.cfg.Belongs(id) {
			w += 2
		}
		if m.State != Dead {
			w++
		}
		if w < worth {
			victim, worth = id, w
		}
		if w == 0 {
			break
		}
	}
	delete(d.mu.table, victim)
}

// NotifyConflict is called when two addresses claim one node ID: a data directory was cloned, or a node moved before
// its old address was declared dead.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	if leftOut, due := d.logLimits.conflict.Allow(); due {
		d.log.Warn("two addresses claim one node id", "node", existing.Name, "known", existing.Address(), "other", other.Address(),
			"unlogged_before", leftOut)
	}
}

func (d *delegate) NodeMeta(limit int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.meta[:min(limit, len(d.mu.meta))]
}

func (d *delegate) NotifyMsg([]byte)                {}
func (d *delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}

// metaVersion is the first byte of a node's metadata (at most 512 bytes). Incarnation and weight follow as uvarints,
// then client address, bus address and zone, each prefixed with a length byte.
const metaVersion = 1

// MaxWeight bounds a node's weight.
const MaxWeight = ring.MaxWeight

var errMeta = errors.New("malformed node metadata")

func encodeMeta(m Member) ([]byte, error) {
	if m.Weight < 0 || m.Weight > MaxWeight {
		return nil, fmt.Errorf("weight %d is not in 0..%d", m.Weight, MaxWeight)
	}
	b := []byte{metaVersion}
	b = binary.AppendUvarint(b, m.Incarnation)
	b = binary.AppendUvarint(b, uint64(m.Weight))
	for _, s := range []string{m.Addr, m.Bus, m.Zone} {
		if len(s) > 255 {
			return nil, fmt.Errorf("node metadata %.40q... is longer than 255 bytes", s)
		}
		b = append(b, byte(len(s)))
		b = append(b, s...)
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("addresses and zone take %d bytes, at most %d", len(b), memberlist.MetaMaxSize)
	}
	return b, nil
}

func decodeMeta(b []byte) (Member, error) {
	var m Member
	if len(b) == 0 || len(b) > memberlist.MetaMaxSize || b[0] != metaVersion {
		return m, errMeta
	}
	b = b[1:]
	inc, n := binary.Uvarint(b)
	if n <= 0 {
		return m, errMeta
	}
	b = b[n:]
	weight, n := binary.Uvarint(b)
	if n <= 0 || weight > MaxWeight {
		return m, errMeta
	}
	b = b[n:]
	m.Incarnation, m.Weight = inc, int(weight)
	for _, s := range []*string{&m.Addr, &m.Bus, &m.Zone} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return Member{}, errMeta
		}
		end := 1 + int(b[0])
		*s, b = string(b[1:end]), b[end:]
	}
	if len(b) != 0 {
		return Member{}, errMeta
	}
	return m, nil
}

// logEvery rate-limits memberlist's errors, so that unauthenticated packets cannot fill the disk.
const logEvery = time.Second

// logWriter adapts memberlist's log lines to slog. Warnings concern single packets and become DEBUG. Errors concern
// single connections, which also fail during normal startup, and become rate-limited INFO.
type logWriter struct {
	log *slog.Logger
	mu  struct {
		sync.Mutex
		last    time.Time
		skipped int
	}
}

func stdLogger(l *slog.Logger) *log.Logger { return log.New(&logWriter{log: l}, "", 0) }

// reportsDeadPeer recognizes the errors that every node gets when a peer dies. The leader logs that failure once.
func reportsDeadPeer(msg string) bool {
	return strings.HasPrefix(msg, "Push/Pull with ") && strings.Contains(msg, "dial tcp") || strings.HasPrefix(msg, "Failed fallback TCP ping")
}

func (w *logWriter) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	level, rest, _ := strings.Cut(strings.TrimPrefix(line, "["), "] ")
	msg := strings.TrimPrefix(rest, "memberlist: ")
	if level != "ERR" && level != "ERROR" || reportsDeadPeer(msg) {
		w.log.Debug(msg, "from", "memberlist")
		return len(p), nil
	}
	w.mu.Lock()
	now := time.Now()
	if now.Sub(w.mu.last) < logEvery {
		w.mu.skipped++
		w.mu.Unlock()
		return len(p), nil
	}
	skipped := w.mu.skipped
	w.mu.last, w.mu.skipped = now, 0
	w.mu.Unlock()
	w.log.Info(msg, "from", "memberlist", "unlogged_before", skipped)
	return len(p), nil
}
