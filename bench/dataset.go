package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/bits"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The bulk loader pipelines generated requests and compares replies bytewise, to leave most CPU time to the server.

const (
	loadConns    = 4                // enough to saturate a server at loadDepth
	loadDepth    = 512              // requests sent before the first reply is read
	loadBytes    = 64 << 10         // maximum size of a pipeline; fits in the socket buffers
	replyTimeout = 30 * time.Second // timeout for the replies to one pipeline or query
)

// Bounds of keys and values, in bytes.
const (
	keyPrefix = "key:"
	maxKey    = 1 << 10
	maxValue  = 1 << 20
)

// dataset derives each key and value from its index, so it stores nothing.
type dataset struct {
	keys             uint64
	keyLen, valueLen int    // bytes
	prefix           string // replaces keyPrefix, and has its length
	ttl              bool
	seed             uint64
	deletePercent    uint64 // share of the keys that isDeleted selects
	text             string // if set, values are excerpts of it
}

// minKeyLen returns the shortest length at which all keys are distinct.
func minKeyLen(keys uint64) int { return len(keyPrefix) + len(strconv.FormatUint(keys-1, 10)) }

// bytes returns the size of all keys and values.
func (d *dataset) bytes() int64 { return int64(d.keys) * int64(d.keyLen+d.valueLen) }

// appendKey appends the name of key i: the prefix, then i with leading zeros.
func (d *dataset) appendKey(b []byte, i uint64) []byte {
	b = append(b, cmp.Or(d.prefix, keyPrefix)...)
	at := len(b)
	for range d.keyLen - len(keyPrefix) {
		b = append(b, '0')
	}
	for p := len(b) - 1; i > 0 && p >= at; p-- {
		b[p] = byte('0' + i%10)
		i /= 10
	}
	return b
}

// appendValue appends the value of key i, which is incompressible unless it comes from d.text.
func (d *dataset) appendValue(b []byte, i uint64) []byte {
	state := mix(d.seed ^ mix(i))
	if d.text != "" {
		return append(b, d.text[state%uint64(len(d.text)-d.valueLen+1):][:d.valueLen]...)
	}
	end := len(b) + d.valueLen
	for ; len(b) < end; state += golden {
		b = binary.LittleEndian.AppendUint64(b, mix(state))
	}
	return b[:end]
}

// TTLs outlast the measurement, and vary as in production.
const (
	minTTL = 6 * 3600  // seconds
	maxTTL = 48 * 3600 // seconds
)

func (d *dataset) appendSet(b []byte, i uint64) []byte {
	if d.ttl {
		b = append(b, "*5\r\n$3\r\nSET\r\n"...)
	} else {
		b = append(b, "*3\r\n$3\r\nSET\r\n"...)
	}
	b = d.appendKey(appendBulkHead(b, d.keyLen), i)
	b = append(b, '\r', '\n')
	b = d.appendValue(appendBulkHead(b, d.valueLen), i)
	b = append(b, '\r', '\n')
	if d.ttl {
		b = append(b, "$2\r\nEX\r\n"...)
		life := minTTL + mix(i^d.seed)%(maxTTL-minTTL)
		b = appendBulkHead(b, len(strconv.FormatUint(life, 10)))
		b = append(strconv.AppendUint(b, life, 10), '\r', '\n')
	}
	return b
}

// appendSession appends an HSET of two fields: a short one, and one with the value of key i.
func (d *dataset) appendSession(b []byte, i uint64) []byte {
	b = d.appendKey(appendBulkHead(append(b, "*6\r\n$4\r\nHSET\r\n"...), d.keyLen), i)
	b = append(b, "\r\n$4\r\nuser\r\n$4\r\n4711\r\n$4\r\ndata\r\n"...)
	return append(d.appendValue(appendBulkHead(b, d.valueLen), i), '\r', '\n')
}

func (d *dataset) appendDel(b []byte, i uint64) []byte {
	b = d.appendKey(appendBulkHead(append(b, "*2\r\n$3\r\nDEL\r\n"...), d.keyLen), i)
	return append(b, '\r', '\n')
}

func appendBulkHead(b []byte, n int) []byte {
	return append(strconv.AppendInt(append(b, '$'), int64(n), 10), '\r', '\n')
}

// isDeleted selects deletePercent of the keys, pseudo-randomly by seed.
func (d *dataset) isDeleted(i uint64) bool { return mix(i+mix(d.seed))%100 < d.deletePercent }

// deletionOrder returns a permutation of the key indexes, so that keys are not freed in allocation order. It maps j to
// j*step mod keys, where step is coprime to keys and near its golden section.
func (d *dataset) deletionOrder() func(j uint64) uint64 {
	step := uint64(float64(d.keys)*0.6180339887) | 1
	for gcd(step, d.keys) != 1 {
		step += 2
	}
	return func(j uint64) uint64 {
		hi, lo := bits.Mul64(j, step)
		return bits.Rem64(hi, lo, d.keys)
	}
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// golden is 2^64 divided by the golden section, the increment of splitmix64.
const golden = 0x9e3779b97f4a7c15

// mix is the output function of splitmix64 (Steele, Lea, Flood, "Fast splittable pseudorandom number generators",
// 2014).
func mix(x uint64) uint64 {
	x += golden
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// send sends requests 0 to n-1 over several connections and returns the number sent. request may skip an index by
// appending nothing. Any reply other than want is an error.
func send(ctx context.Context, addr string, n uint64, want string, request func(b []byte, i uint64) []byte) (int64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		wg      sync.WaitGroup
		next    atomic.Uint64
		total   atomic.Int64
		replies = bytes.Repeat([]byte(want), loadDepth)
	)
	for range loadConns {
		wg.Go(func() {
			sent, err := sendWorker(ctx, addr, &next, n, replies, len(want), request)
			total.Add(sent)
			if err != nil {
				cancel(err) // only the first cause is kept
			}
		})
	}
	wg.Wait()
	return total.Load(), context.Cause(ctx)
}

// sendWorker drives one connection. It claims loadDepth indexes at a time from next.
func sendWorker(ctx context.Context, addr string, next *atomic.Uint64, n uint64, replies []byte, replyLen int,
	request func([]byte, uint64) []byte,
) (sent int64, err error) {
	var dialer net.Dialer
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })() // interrupts blocked I/O
	var (
		out     = make([]byte, 0, loadBytes+4<<10)
		in      = make([]byte, len(replies))
		waiting int
	)
	roundTrip := func() error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := nc.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
			return err
		}
		if _, err := nc.Write(out); err != nil {
			return err
		}
		got, want := in[:waiting*replyLen], replies[:waiting*replyLen]
		if m, err := io.ReadFull(nc, got); err != nil {
			return fmt.Errorf("after %d bytes of replies, %q: %w", m, firstLine(got[:m]), err)
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("the server answered %q, not %q", firstMismatch(got, want, replyLen), replies[:replyLen])
		}
		sent += int64(waiting)
		out, waiting = out[:0], 0
		return nil
	}
	for {
		first := next.Add(loadDepth) - loadDepth
		if first >= n {
			return sent, nil
		}
		for i := first; i < min(first+loadDepth, n); i++ {
			before := len(out)
			if out = request(out, i); len(out) > before {
				waiting++
			}
			if len(out) >= loadBytes {
				if err := roundTrip(); err != nil {
					return sent, err
				}
			}
		}
		if waiting > 0 {
			if err := roundTrip(); err != nil {
				return sent, err
			}
		}
	}
}

// firstMismatch returns the first line of the first unexpected reply.
func firstMismatch(got, want []byte, replyLen int) []byte {
	for at := 0; at < len(got); at += replyLen {
		if !bytes.Equal(got[at:at+replyLen], want[at:at+replyLen]) {
			return firstLine(got[at:])
		}
	}
	return nil
}

func firstLine(b []byte) []byte {
	line, _, _ := bytes.Cut(b, []byte("\r\n"))
	return line[:min(len(line), 200)]
}
