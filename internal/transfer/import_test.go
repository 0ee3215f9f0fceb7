package transfer

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/resp"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

const ok = "+OK\r\n"

// fakeNode is a target that records the keys for which restore replies OK. An empty reply closes the connection.
type fakeNode struct {
	net.Listener
	id      string
	restore func(key string) string

	mu   sync.Mutex
	keys map[string]string // "DB/KEY" to the other arguments
}

func startFake(t *testing.T, id string, restore func(key string) string) *fakeNode {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	n := &fakeNode{Listener: l, id: id, restore: restore, keys: map[string]string{}}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go n.serve(c)
		}
	}()
	return n
}

func acceptAll(string) string { return ok }

func (n *fakeNode) serve(c net.Conn) {
	defer c.Close()
	var r resp.Reader
	db, buf := "0", make([]byte, 64<<10)
	for size, err := c.Read(buf); err == nil; size, err = c.Read(buf) {
		r.Feed(buf[:size])
		for cmd, more, _ := r.Next(); more; cmd, more, _ = r.Next() {
			reply := ok
			switch args := cmd.Args; string(args[0]) {
			case "SELECT":
				db = string(args[1])
			case "INFO":
				reply = "+node_id:" + n.id + "\r\n"
			case "FLUSHALL", "FLUSHDB", "FUNCTION", "CONFIG":
				reply = n.restore(string(args[0]))
			case "RESTORE":
				if reply = n.restore(string(args[1])); reply == ok {
					n.mu.Lock()
					n.keys[db+"/"+string(args[1])] = string(bytes.Join(args[2:], []byte(" ")))
					n.mu.Unlock()
				}
			}
			if _, err := io.WriteString(c, reply); err != nil || reply == "" {
				return
			}
		}
		r.Keep()
	}
}

func (n *fakeNode) get(key string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.keys[key]
}

func (n *fakeNode) count() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return int64(len(n.keys))
}

// targetOf returns a cluster that is entered through the first node. Each node is expected to have its index as ID.
func targetOf(nodes ...*fakeNode) *Target {
	var s client.Status
	for i, n := range nodes {
		s.Nodes = append(s.Nodes, client.NodeStatus{ID: strconv.Itoa(i), Addr: n.Addr().String(), State: "up"})
	}
	return NewTarget(s.Nodes[0].Addr, client.Options{}, &s)
}

// listSource yields entries, and then end. Like a real source, it overwrites the previous payload.
type listSource struct {
	entries []Entry
	end     error
	next    int
}

func list(entries ...Entry) *listSource { return &listSource{entries: entries, end: io.EOF} }

func (s *listSource) Next(context.Context, *Permit) (*Entry, error) {
	if s.next > 0 {
		for _, chunk := range s.entries[s.next-1].Payload {
			clear(chunk)
		}
	}
	if s.next == len(s.entries) {
		return nil, s.end
	}
	s.next++
	return &s.entries[s.next-1], nil
}

func (*listSource) Progress() (done, total int64) { return 0, 0 }
func (*listSource) String() string                { return "list" }

func key(db int, name string, chunks ...string) Entry {
	e := Entry{DB: db, Key: []byte(name), Type: "string", Idle: -1, Freq: -1}
	for _, chunk := range chunks {
		e.Payload = append(e.Payload, []byte(chunk))
	}
	return e
}

func numbered(db, n int) *listSource {
	s := list()
	for i := range n {
		s.entries = append(s.entries, key(db, strconv.Itoa(i), "v"))
	}
	return s
}

func TestRequests(t *testing.T) {
	large := strings.Repeat("x", batchBytes)
	idle, frequent := key(3, "idle", large, "y"), key(0, "", "v")
	idle.Idle, frequent.Freq, frequent.ExpireAt = 7, 0, 5
	n, other := startFake(t, "0", acceptAll), startFake(t, "1", acceptAll)
	im := &Import{Target: targetOf(n, other), KeepExpired: true}
	if err := im.Run(t.Context(), list(key(3, "a\r\n", "v"), idle, frequent), list(), numbered(1, 3000)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"3/a\r\n": "0 v REPLACE ABSTTL", "3/idle": "0 " + large + "y REPLACE ABSTTL IDLETIME 7", "0/": "5 v REPLACE ABSTTL FREQ 0",
	} {
		if got := n.get(name); got != want {
			t.Errorf("%q: %.80q", name, got)
		}
	}
	if c := im.Counts(); c.Keys != 3003 || n.count() != c.Keys || c.WithTTL != 1 || c.Databases[3] != 2 || c.Types["string"] != c.Totals {
		t.Errorf("%d keys at the given address; %+v", n.count(), c)
	}
}

func TestEverySkippedEntryIsCounted(t *testing.T) {
	im := &Import{Filter: Filter{Exclude: []string{"tmp:*"}}, SkipUnsupported: true, MaxPayload: 9}
	err := im.Run(t.Context(), list(
		key(0, "kept", "v"), key(0, "tmp:1", "v"), key(Databases, "far", "v"), key(0, "large", "0123456789"),
		Entry{Size: MaxValueBytes + 1}, Entry{ExpireAt: 1}, Entry{Kind: rdbfile.Empty}, Entry{Kind: rdbfile.Aux, Key: []byte("lua")},
		Entry{Kind: rdbfile.Unsupported, Reason: "module"}, Entry{Kind: rdbfile.Unsupported, Key: []byte("tmp:2")},
		Entry{Kind: rdbfile.ModuleAux, Type: "index"}, Entry{Kind: rdbfile.ModuleAux, Type: "index"},
	))
	c, want := im.Counts(), Skipped{Expired: 1, Filtered: 2, Empty: 1, Unsupported: 4, Scripts: 1}
	if err != nil || c.Keys != 1 || c.Skipped != want || len(c.Problems) != 4 || len(c.Modules) != 1 {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestLibrariesOfShards(t *testing.T) {
	library := func(body string) Source {
		return list(Entry{Kind: rdbfile.Function, Value: []byte("#!lua name=a\n" + body)})
	}
	var im Import
	if err := im.Run(t.Context(), library("x"), library("x")); err != nil || im.Counts().Functions != 1 {
		t.Errorf("%+v, %v", im.Counts(), err)
	}
	if err := new(Import).Run(t.Context(), library("x"), library("y")); !strings.Contains(fmt.Sprint(err), "different versions") {
		t.Error(err)
	}
}

func TestFailoverAvoidsForeignServer(t *testing.T) {
	for _, failure := range []string{"", "-CLUSTERDOWN The cluster is down\r\n", "-ERR the write may or may not have been done\r\n"} {
		var seen atomic.Int64
		failing := startFake(t, "0", func(string) string {
			if seen.Add(1) > 1500 {
				return failure
			}
			return ok
		})
		foreign, survivor := startFake(t, "foreign", acceptAll), startFake(t, "2", acceptAll)
		im := &Import{Target: targetOf(failing, foreign, survivor)}
		err := im.Run(t.Context(), numbered(2, 3000))
		if c := im.Counts(); err != nil || c.Keys != 3000 || c.InDoubt != 0 || foreign.count() != 0 {
			t.Fatalf("%q: %+v, %v; %d keys at the foreign server", failure, c, err, foreign.count())
		}
		for i := range 3000 {
			if name := fmt.Sprint("2/", i); failing.get(name)+survivor.get(name) == "" {
				t.Fatalf("%q: %s is missing", failure, name)
			}
		}
	}
}

// A RESTORE that ran after the import would overwrite newer writes.
func TestWaitsForAbandonedRequests(t *testing.T) {
	retried, late := make(chan struct{}), make(chan struct{})
	ran := sync.OnceFunc(func() { close(late) })
	survivor := startFake(t, "1", func(key string) string {
		if key == "1" {
			close(retried)
		}
		return ok
	})
	failing := startFake(t, "0", func(key string) string {
		if key == "0" {
			return "garbage\r\n" // ends the attempt, as a timeout does
		}
		<-retried
		(&Import{Target: targetOf(survivor)}).Run(t.Context(), numbered(1, 1)) // takes longer than the retry's end
		ran()
		return ok
	})
	im := &Import{Target: targetOf(failing, survivor)}
	if err := im.Run(t.Context(), numbered(0, 2)); err != nil || len(im.Counts().Unresponsive) > 0 {
		t.Errorf("%v, %+v", err, im.Counts())
	}
	select {
	case <-late:
	default:
		t.Error("the import has ended before its abandoned request")
		<-late
	}
}

// A FLUSHALL that ran after the import would delete all of it.
func TestUnansweredWriteIsNotRepeated(t *testing.T) {
	ctx := t.Context()
	frozen, survivor := startFake(t, "0", func(string) string { <-ctx.Done(); return ok }), startFake(t, "1", acceptAll)
	for name, write := range map[string]func(*Target) error{
		"FLUSHALL": func(to *Target) error { return to.Flush(ctx, Filter{}) },
		"FLUSHDB":  func(to *Target) error { return to.Flush(ctx, Filter{Databases: []int{0}}) },
		"CONFIG":   func(to *Target) error { return to.SetImportMode(ctx, true) },
		"FUNCTION": func(to *Target) error { return (&Import{Target: to}).Run(ctx, list(Entry{Kind: rdbfile.Function})) },
	} {
		target := targetOf(frozen, survivor)
		target.timeout = 20 * time.Millisecond
		if err := write(target); !strings.Contains(fmt.Sprint(err), "may still run "+name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCountsAfterFailure(t *testing.T) {
	for want, stop := range map[string]func(context.CancelFunc) string{
		`key "1500" in database 0: the target replied: OOM full`: func(context.CancelFunc) string { return "-OOM full\r\n" },
		"context canceled": func(cancel context.CancelFunc) string { cancel(); return ok },
	} {
		ctx, cancel := context.WithCancel(t.Context())
		n := startFake(t, "0", func(key string) string {
			if key == "1500" {
				return stop(cancel)
			}
			return ok
		})
		im := &Import{Target: targetOf(n)}
		err := im.Run(ctx, numbered(0, 20_000))
		if c := im.Counts(); !strings.Contains(fmt.Sprint(err), want) || n.count() < c.Keys || n.count() > c.Keys+c.InDoubt {
			t.Errorf("%v; the target has %d keys; %+v", err, n.count(), c)
		}
		cancel()
	}
}

func TestSourceFailure(t *testing.T) {
	n, prepared := startFake(t, "0", acceptAll), 0
	run := func(sources ...Source) error {
		return (&Import{Target: targetOf(n), Prepare: func(context.Context) error { prepared++; return nil }}).Run(t.Context(), sources...)
	}
	broken := fmt.Errorf("connection: %w", io.EOF)
	if err := run(numbered(0, 5), &listSource{entries: []Entry{{Kind: rdbfile.Aux}}, end: broken}); !errors.Is(err, broken) || prepared != 0 || n.count() != 0 {
		t.Errorf("before the first key: %v, prepared %d times, %d keys", err, prepared, n.count())
	}
	s := numbered(0, 1500)
	s.end = broken
	if err := run(s); !errors.Is(err, broken) || prepared != 1 || n.count() != 1500 {
		t.Errorf("later: %v, prepared %d times, %d keys", err, prepared, n.count())
	}
}

func TestTargetIgnoresSmallReplyLimit(t *testing.T) {
	n := startFake(t, strings.Repeat("x", 1000), acceptAll)
	if _, err := NewTarget(n.Addr().String(), client.Options{MaxReply: 500}, &client.Status{}).Do(t.Context(), "INFO"); err != nil {
		t.Error(err)
	}
}

func TestRateLimit(t *testing.T) {
	r := rateLimit{perSecond: 100}
	for _, step := range []struct{ second, bytes, wait int64 }{{0, 200, 0}, {0, 100, 2}, {1, 100, 2}, {60, 100, 0}, {60, 1, 1}} {
		if got := r.reserve(time.Unix(step.second, 0), step.bytes); got != time.Duration(step.wait)*time.Second {
			t.Errorf("%+v: %v", step, got)
		}
	}
}

func TestTruncatedFiles(t *testing.T) {
	plain := binary.LittleEndian.AppendUint64([]byte("REDIS0009\x00\x01k\x01v\xff"), 0)
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write(plain)
	w.Close()
	path := filepath.Join(t.TempDir(), "dump")
	for _, data := range [][]byte{plain, zipped.Bytes()} {
		for size := range len(data) + 1 {
			os.WriteFile(path, data[:size], 0o600)
			f, err := OpenFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for pass := range 2 {
				var im Import
				err := errors.Join(im.Run(t.Context(), f), f.Rewind())
				if (err == nil) != (size == len(data)) || err == nil && im.Counts().Keys != 1 {
					t.Errorf("%q, pass %d: %d keys, %v", data[:size], pass, im.Counts().Keys, err)
				}
			}
			f.Close()
		}
	}
}

func TestInterruptBlockedPipe(t *testing.T) {
	r, w, _ := os.Pipe()
	defer r.Close()
	defer w.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := new(Import).Run(ctx, &File{input: fileReader{file: r}}); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func FuzzReadOK(f *testing.F) {
	for _, seed := range []string{ok, "-OOM x\r\n", "\n", "$5\r\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, reply string) {
		if err := readOK(bufio.NewReader(strings.NewReader(reply))); (err == nil) != strings.HasPrefix(reply, ok) {
			t.Error(err)
		}
	})
}
