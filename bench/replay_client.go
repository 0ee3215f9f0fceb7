package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/bench/trace"
)

// Reads are pipelined, to save CPU time. A pipeline is small, because Redis counts its buffers towards maxmemory.
const (
	replayDepth = 64
	replayBytes = 128 << 10 // of values; one value may exceed it

	warmupDivisor = 5 // the first fifth of a trace fills the cache, and is not counted
)

// replayResult counts the requests after the warm-up.
type replayResult struct {
	reads, misses          int64
	readBytes, missedBytes int64
	refused                int64 // writes that failed for lack of memory
	took                   time.Duration
	resident               int64 // bytes, at the end
}

func (r *replayResult) missPercent() float64 { return 100 * float64(r.misses) / float64(r.reads) }

// cacheAside is a client that reads keys, and writes those that it misses.
type cacheAside struct {
	replayResult
	s      *subject
	conn   net.Conn
	in     *bufio.Reader
	out    []byte
	missed []uint32 // keys of the current pipeline
}

// replay spreads the requests evenly over span. Eviction policies measure idle time in seconds, so a replay at full
// speed would make them all evict at random.
func (s *subject) replay(ctx context.Context, requests []trace.Request, span time.Duration) (replayResult, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr(s.port))
	if err != nil {
		return replayResult{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return (&cacheAside{s: s, conn: conn, in: bufio.NewReaderSize(conn, replayBytes)}).run(ctx, requests, span)
}

func (c *cacheAside) run(ctx context.Context, requests []trace.Request, span time.Duration) (replayResult, error) {
	start, warm := time.Now(), len(requests)/warmupDivisor
	for at := 0; at < len(requests); {
		due := time.Duration(float64(span) * float64(at) / float64(len(requests)))
		if err := sleep(ctx, due-time.Since(start)); err != nil {
			return replayResult{}, err
		}
		rest := requests[at:]
		if at < warm {
			rest = requests[at:warm]
		}
		pipeline := nextPipeline(rest)
		if err := c.roundTrip(pipeline); err != nil {
			return replayResult{}, err
		}
		if at += len(pipeline); at == warm {
			c.replayResult = replayResult{}
		}
	}
	c.took = time.Since(start)
	return c.replayResult, nil
}

func nextPipeline(requests []trace.Request) []trace.Request {
	size := 0
	for i, r := range requests {
		if size += int(r.Bytes); i == replayDepth || i > 0 && size > replayBytes {
			return requests[:i]
		}
	}
	return requests
}

// roundTrip reads the keys, and writes the missing ones. A key misses at most once, as it would without pipelining.
func (c *cacheAside) roundTrip(pipeline []trace.Request) error {
	for _, r := range pipeline {
		c.out = c.s.appendGet(c.out, uint64(r.Key))
	}
	if err := c.flush(); err != nil {
		return err
	}
	c.missed = c.missed[:0]
	for _, r := range pipeline {
		hit, err := c.readValue()
		if err != nil {
			return err
		}
		c.reads++
		c.readBytes += int64(r.Bytes)
		if !hit && !slices.Contains(c.missed, r.Key) {
			c.misses++
			c.missedBytes += int64(r.Bytes)
			c.missed, c.out = append(c.missed, r.Key), c.s.appendSet(c.out, uint64(r.Key), int(r.Bytes))
		}
	}
	if len(c.missed) == 0 {
		return nil
	}
	if err := c.flush(); err != nil {
		return err
	}
	for range c.missed {
		switch line, err := c.in.ReadSlice('\n'); {
		case err != nil:
			return err
		case bytes.HasPrefix(line, []byte("-OOM")), bytes.HasPrefix(line, []byte("SERVER_ERROR out of memory")):
			c.refused++
		case string(line) != c.s.setReply():
			return fmt.Errorf("the server answered a write with %q", firstLine(line))
		}
	}
	return nil
}

func (c *cacheAside) flush() error {
	if err := c.conn.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(c.out)
	c.out = c.out[:0]
	return err
}

// readValue consumes the reply to a read.
func (c *cacheAside) readValue() (hit bool, err error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return false, err
	}
	line = bytes.TrimSuffix(line, []byte("\r\n"))
	length, trailer := "", ""
	switch {
	case string(line) == "$-1", string(line) == "END":
		return false, nil
	case bytes.HasPrefix(line, []byte("$")):
		length, trailer = string(line[1:]), "\r\n"
	case bytes.HasPrefix(line, []byte("VALUE ")):
		length, trailer = string(line[bytes.LastIndexByte(line, ' ')+1:]), "\r\nEND\r\n"
	}
	n, err := strconv.Atoi(length)
	if err != nil || n < 0 || n > trace.MaxValue {
		return false, fmt.Errorf("the server answered a read with %q", firstLine(line))
	}
	_, err = c.in.Discard(n + len(trailer))
	return true, err
}
