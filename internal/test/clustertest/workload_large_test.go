package clustertest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	largeClients  = 2                     // one key each, which bounds the nodes' memory
	largeSmallest = 100 << 10             // bytes; below the threshold for chunked transfer
	largeTimeout  = 3 * time.Minute       // per request
	largePause    = 50 * time.Millisecond // minimum pause between requests
	largeMaxMB    = 512                   // MB; the protocol limit
)

// longValues returns the workload that RINGCACHE_LARGEST selects, if any.
func longValues(t *testing.T) []workload {
	t.Helper()
	text := os.Getenv("RINGCACHE_LARGEST")
	if text == "" {
		return nil
	}
	megabytes, err := strconv.Atoi(text)
	if err != nil || megabytes < 1 || megabytes > largeMaxMB {
		t.Fatalf("RINGCACHE_LARGEST: %q is not a number of megabytes from 1 to %d", text, largeMaxMB)
	}
	return []workload{largeWorkload(megabytes << 20)}
}

// largeWorkload writes and reads values of up to largest bytes. A read must return exactly the last value written.
// Clients pause for as long as each request took, to leave CPU time for others.
func largeWorkload(largest int) workload {
	return workload{name: "large", start: func(w *workloadRun) func() {
		registers := make([]*largeRegister, largeClients)
		for id := range registers {
			r := &largeRegister{w: w, id: id, largest: largest}
			registers[id] = r
			w.client(id, func(rng *rand.Rand, _ *redis.Client) bool {
				began := time.Now()
				err := r.step(rng, w.nodes[rng.IntN(len(w.nodes))])
				if err != nil {
					r.failed++
				}
				select {
				case <-w.stop:
				case <-time.After(max(largePause, time.Since(began))):
				}
				return err == nil
			})
		}
		return func() {
			for _, r := range registers {
				w.t.Logf("%s: %d long values written, %d read, %d requests failed", r.key(r.generation), r.written, r.seen, r.failed)
				r.finish()
			}
		}
	}}
}

// largeRegister is a key with a single writer, so its value is known.
type largeRegister struct {
	w              *workloadRun
	id, generation int // generation counts the abandoned keys
	largest        int
	value          largeValue
	abandoned      []string // abandoned keys that are not yet deleted

	tried, written, seen, failed int
}

// largeValue identifies a reproducible value. Size 0 means that the key is absent.
type largeValue struct{ number, size int }

// key returns a key without a hash tag, so that all nodes get large values.
func (r *largeRegister) key(generation int) string {
	return fmt.Sprintf("%s:%d:%d", strings.Trim(r.w.key, "{}"), r.id, generation)
}

// step reads, deletes or writes the key. Value sizes are log-uniform.
func (r *largeRegister) step(rng *rand.Rand, n *Node) error {
	if len(r.abandoned) > 0 {
		if err := largeWrite(n, r.abandoned[0], largeValue{}); err != nil {
			return err
		}
		r.abandoned = r.abandoned[1:]
	}
	v := largeValue{}
	switch rng.IntN(8) {
	case 0: // delete
	case 1, 2, 3:
		return r.read(n)
	default:
		r.tried++
		v = largeValue{r.tried, int(largeSmallest * math.Pow(float64(r.largest)/largeSmallest, rng.Float64()))}
	}
	err := largeWrite(n, r.key(r.generation), v)
	if err == nil {
		r.value = v
		r.written += min(v.number, 1)
	} else if !errors.Is(err, errNotSent) {
		// The write may still take effect at any time, so switch to a new key.
		r.abandoned = append(r.abandoned, r.key(r.generation))
		r.generation++
		r.value = largeValue{}
	}
	return err
}

// finish verifies the value through every node, and deletes the keys.
func (r *largeRegister) finish() {
	for _, n := range r.w.nodes {
		if err := r.read(n); err != nil {
			r.w.t.Errorf("%s cannot be read through %s: %v", r.key(r.generation), n.Addr(), err)
		}
	}
	for generation := range r.generation + 1 { // including old keys, which a delayed write may have recreated
		if err := largeWrite(r.w.nodes[0], r.key(generation), largeValue{}); err != nil {
			r.w.t.Errorf("%s cannot be deleted: %v", r.key(generation), err)
		}
	}
}

// largeWrite sets or deletes key. It returns errNotSent if the command certainly had no effect.
func largeWrite(n *Node, key string, v largeValue) error {
	w, err := largeDial(n)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	defer w.close()
	request := io.Reader(strings.NewReader(fmt.Sprintf("*2\r\n$3\r\nDEL\r\n$%d\r\n%s\r\n", len(key), key)))
	if v.size > 0 {
		head := fmt.Sprintf("*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n", len(key), key, v.size)
		request = io.MultiReader(strings.NewReader(head), v.reader(), strings.NewReader("\r\n"))
	}
	if _, err := io.Copy(w.nc, request); err != nil {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	line, err := w.r.ReadString('\n')
	if err != nil {
		return err
	}
	text, refused := strings.CutPrefix(strings.TrimSpace(line), "-")
	switch {
	case !refused:
		return nil
	case slices.ContainsFunc(definiteErrors, func(p string) bool { return strings.HasPrefix(text, p) }):
		return fmt.Errorf("%w: %s", errNotSent, text)
	default:
		return errors.New(text)
	}
}

// read verifies the value through n.
func (r *largeRegister) read(n *Node) error {
	w, err := largeDial(n)
	if err != nil {
		return err
	}
	defer w.close()
	key := r.key(r.generation)
	if _, err := fmt.Fprintf(w.nc, "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key); err != nil {
		return err
	}
	line, err := w.r.ReadString('\n')
	if err != nil {
		return err
	}
	line = strings.TrimSpace(line)
	if text, refused := strings.CutPrefix(line, "-"); refused {
		return errors.New(text)
	}
	want := "$-1"
	if r.value.size > 0 {
		want = "$" + strconv.Itoa(r.value.size)
	}
	if line != want {
		r.w.t.Errorf("GET %s through %s begins with %q, and should begin with %s", key, n.Addr(), line, want)
		return nil
	}
	at, err := r.value.compare(w.r)
	r.seen++
	if err == nil && at < r.value.size {
		r.w.t.Errorf("%s through %s: value %d of %d bytes is wrong from byte %d on", key, n.Addr(), r.value.number, r.value.size, at)
	}
	return err
}

func largeDial(n *Node) (*loadConn, error) {
	w, err := dialLoadConn(n.Addr(), loadDialTimeout)
	if err != nil {
		return nil, err
	}
	return w, w.nc.SetDeadline(time.Now().Add(largeTimeout))
}

// largeBytes is the pattern that values repeat. Its length is prime, so that misplaced chunks are detected.
var largeBytes = func() []byte {
	p := make([]byte, 1_000_003)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
	return p
}()

// reader streams the value without materializing it.
func (v largeValue) reader() io.Reader {
	return io.LimitReader(&repeatReader{at: v.number * 104729 % len(largeBytes)}, int64(v.size))
}

// compare returns the length of the common prefix of r and v.
func (v largeValue) compare(r io.Reader) (at int, err error) {
	got, want, should := make([]byte, 64<<10), make([]byte, 64<<10), v.reader()
	for at < v.size {
		n := min(len(got), v.size-at)
		if _, err := io.ReadFull(r, got[:n]); err != nil {
			return at, err
		}
		if _, err := io.ReadFull(should, want[:n]); err != nil {
			return at, err
		}
		for i := 0; i < n && !bytes.Equal(got[:n], want[:n]); i++ {
			if got[i] != want[i] {
				return at + i, nil
			}
		}
		at += n
	}
	return at, nil
}

// repeatReader is an endless reader of largeBytes.
type repeatReader struct{ at int }

func (r *repeatReader) Read(p []byte) (int, error) {
	n := copy(p, largeBytes[r.at:])
	r.at = (r.at + n) % len(largeBytes)
	return n, nil
}
