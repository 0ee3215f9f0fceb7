package load

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Fanout is one publisher and the subscribers of its channel.
type Fanout struct {
	publisher   net.Conn
	subscribers []*conn
	got         []int // bytes received, by subscriber
	poll        *poller
	request     []byte
	message     []byte // the RESP bytes that each subscriber must receive per PUBLISH
	published   int
}

// maxUnread limits the publisher's lead over the average subscriber, in bytes. Servers disconnect slow subscribers.
const maxUnread = 256 << 10

// Subscribe connects a publisher to the first address, and spreads the subscribers over all addresses, starting with
// the last. size is the message length in bytes.
func Subscribe(ctx context.Context, addrs []string, channel string, subscribers, size int) (_ *Fanout, err error) {
	if subscribers < 1 || subscribers > MaxConns {
		return nil, fmt.Errorf("subscriber count is %d, but must be 1 to %d", subscribers, MaxConns)
	}
	rest := fmt.Sprintf("$%d\r\n%s\r\n$%d\r\n%s\r\n", len(channel), channel, size, bytes.Repeat([]byte("x"), size))
	f := &Fanout{request: []byte("*3\r\n$7\r\nPUBLISH\r\n" + rest), message: []byte("*3\r\n$7\r\nmessage\r\n" + rest), got: make([]int, subscribers)}
	if f.poll, err = newPoller(); err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: dialTimeout}
	f.publisher, err = d.DialContext(ctx, "tcp", addrs[0])
	for i := 0; i < subscribers && err == nil; i++ {
		var nc net.Conn
		if nc, err = d.DialContext(ctx, "tcp", addrs[len(addrs)-1-i%len(addrs)]); err == nil {
			err = f.subscribe(nc, channel)
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (f *Fanout) subscribe(nc net.Conn, channel string) error {
	name := fmt.Sprintf("$%d\r\n%s\r\n", len(channel), channel)
	want := "*3\r\n$9\r\nsubscribe\r\n" + name + ":1\r\n"
	got := make([]byte, len(want))
	_ = nc.SetDeadline(time.Now().Add(DefaultTimeout)) // the read reports a broken connection
	_, _ = io.WriteString(nc, "*2\r\n$9\r\nSUBSCRIBE\r\n"+name)
	if _, err := io.ReadFull(nc, got); err != nil || string(got) != want {
		nc.Close()
		return errors.Join(fmt.Errorf("SUBSCRIBE was answered with %q", got), err)
	}
	c, err := newConn(nc)
	if err != nil {
		return err
	}
	f.subscribers = append(f.subscribers, c)
	return f.poll.add(c.fd, len(f.subscribers)-1)
}

// Close ends all connections.
func (f *Fanout) Close() {
	if f.poll.close(); f.publisher != nil {
		f.publisher.Close()
	}
	for _, c := range f.subscribers {
		_ = unix.Close(c.fd)
	}
}

// Run publishes for span at the given pipeline depth, and waits for all deliveries. It returns their number and the
// total time. After an error, the Fanout can only be closed.
func (f *Fanout) Run(ctx context.Context, depth int, span time.Duration) (delivered int, took time.Duration, err error) {
	if depth < 1 || depth > MaxDepth {
		return 0, 0, fmt.Errorf("pipeline depth is %d, but must be 1 to %d", depth, MaxDepth)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var read, all atomic.Int64 // total bytes read and expected; all is 0 while publishing
	before, began, done := f.published, time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		if err := f.receive(ctx, &read, &all); err != nil {
			cancel(err)
		}
	}()
	each := int64(len(f.subscribers) * len(f.message))
	pipeline, rd := bytes.Repeat(f.request, depth), bufio.NewReader(f.publisher)
	for ctx.Err() == nil && (f.published == before || time.Since(began) < span) {
		if int64(f.published-before)*each-read.Load() > maxUnread*int64(len(f.subscribers)) {
			time.Sleep(blockedPoll)
		} else if err := f.publish(pipeline, depth, rd); err != nil {
			cancel(err)
		}
	}
	all.Store(int64(f.published-before) * each)
	<-done
	return (f.published - before) * len(f.subscribers), time.Since(began), context.Cause(ctx)
}

func (f *Fanout) publish(pipeline []byte, depth int, rd *bufio.Reader) error {
	_ = f.publisher.SetDeadline(time.Now().Add(DefaultTimeout)) // the write reports a broken connection
	if _, err := f.publisher.Write(pipeline); err != nil {
		return err
	}
	for range depth {
		line, err := rd.ReadSlice('\n')
		if err != nil {
			return err
		}
		if line[0] != ':' {
			return fmt.Errorf("PUBLISH was answered with %q", line)
		}
	}
	f.published += depth
	return nil
}

// receive reads and verifies messages until all have arrived.
func (f *Fanout) receive(ctx context.Context, read, all *atomic.Int64) error {
	buf := make([]byte, 64<<10)
	want := bytes.Repeat(f.message, len(buf)/len(f.message)+2)
	for lastRead := time.Now(); ctx.Err() == nil && (all.Load() == 0 || read.Load() < all.Load()); {
		ready, err := f.poll.wait(time.Millisecond)
		if err != nil {
			return err
		}
		if len(ready) > 0 {
			lastRead = time.Now()
		} else if time.Since(lastRead) > DefaultTimeout {
			return errors.New("timed out waiting for messages")
		}
		for _, i := range ready {
			n, err := unix.Read(f.subscribers[i].fd, buf)
			switch {
			case isRetryable(err):
				continue
			case err != nil:
				return os.NewSyscallError("read", err)
			case n == 0 || !bytes.HasPrefix(want[f.got[i]%len(f.message):], buf[:n]):
				return fmt.Errorf("a subscriber at %v was disconnected or received unexpected data: %.60q", f.subscribers[i].addr, buf[:n])
			}
			f.got[i] += n
			read.Add(int64(n))
		}
	}
	return nil
}
