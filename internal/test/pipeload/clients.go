package pipeload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
)

const (
	maxSnapshots = 4  // of one pipeline
	jobKeys      = 3  // written by announce
	maxPops      = 32 // in one pipeline of a worker
	abandonEvery = 5  // pipelines of a producer, on average
)

// errDone ends a connection that has not failed.
var errDone = errors.New("done with the connection")

// nextPipeline returns a pipeline of the next shape, so that even a short run has all shapes.
func (r *Run) nextPipeline(g *generator) []*op {
	bulk := bulkShapes[(r.opt.Seed+r.pipelines.Add(1))%uint64(len(bulkShapes))]
	return g.pipeline(bulk, r.opt.Depth/4+g.IntN(r.opt.Depth*3/4))
}

// produce sends a pipeline, and has the observer watch it.
func (r *Run) produce(g *generator, c *conn) error {
	defer r.pause()
	ops := r.nextPipeline(g)
	select {
	case r.inFlight <- ops:
	default:
	}
	if g.IntN(abandonEvery) == 0 {
		return r.abandon(g, c, ops)
	}
	return r.roundTrip(c, ops)
}

// announce sends one job, whose data is spread over the nodes. Nothing else delays its push, and a worker is waiting.
func (r *Run) announce(g *generator, c *conn) error {
	defer r.pause()
	var writes []access
	for range jobKeys {
		writes = append(writes, g.write(value, quietTag+1+g.IntN(allTags)))
	}
	return r.roundTrip(c, singly(append(writes, g.write(queue, quietTag))...))
}

// multiplex acts as many callers that share a connection: it sends more whenever some replies have arrived.
func (r *Run) multiplex(g *generator, c *conn) error {
	defer r.pause()
	ops := slices.Concat(r.nextPipeline(g), r.nextPipeline(g))
	sent := len(ops)/3 + 1
	err := r.send(c, ops[:sent])
	for answered := 0; answered < sent; {
		n := min(1+g.IntN(8), sent-answered)
		if err := r.receive(c, ops[answered:answered+n]); err != nil {
			return err
		}
		answered += n
		if more := ops[sent:min(sent+n, len(ops))]; len(more) > 0 && err == nil {
			err, sent = r.send(c, more), sent+len(more)
		}
	}
	return err
}

// abandon sends a pipeline, and closes the connection without reading all replies.
func (r *Run) abandon(g *generator, c *conn, ops []*op) error {
	defer c.Close()
	for _, o := range ops {
		o.unread = true
	}
	if err := r.send(c, ops); err != nil {
		return err
	}
	return errors.Join(r.receive(c, ops[:g.IntN(2)]), errDone)
}

// observe takes atomic snapshots of some objects while a pipeline writes them.
func (r *Run) observe(g *generator, c *conn) error {
	var ops []*op
	select {
	case ops = <-r.inFlight:
	case <-r.stop:
		return errDone
	}
	for range 1 + g.IntN(maxSnapshots) {
		var sample []*op
		for range 1 + g.IntN(maxWidth/4) {
			at := g.IntN(len(ops))
			sample = append(sample, ops[at:min(at+2, len(ops))]...)
		}
		reads := r.readsOf(sample)
		if len(reads) == 0 {
			continue
		}
		if err := r.roundTrip(c, together(multi, reads...)); err != nil {
			return err
		}
	}
	return nil
}

// readsOf returns a read of the first object of each operation.
func (r *Run) readsOf(ops []*op) (reads []access) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range ops {
		if a := o.accesses[0]; a.readable() {
			reads = append(reads, reading(a))
		}
	}
	return reads
}

func (r *Run) worker(tag int) step {
	return func(g *generator, c *conn) error { return r.work(g.object(queue, tag), c) }
}

// work blocks for a job, takes those behind it, and reads their data.
func (r *Run) work(q object, c *conn) error {
	for pops := [][]string{{"BRPOPLPUSH", q.key(), q.doneKey(), "0.2"}}; ; {
		replies, err := c.do(pops...)
		if err != nil {
			return err
		}
		if err, failed := replies[0].(replyError); failed {
			return err
		}
		ids := idsIn(replies)
		if err := r.roundTrip(c, singly(r.readsOf(r.announced(ids))...)); err != nil || len(ids) < len(pops) {
			return err
		}
		pops = slices.Repeat([][]string{{"RPOPLPUSH", q.key(), q.doneKey()}}, min(4*len(pops), maxPops))
	}
}

// announced records that jobs or messages have arrived, and returns the operations that may have written their data.
func (r *Run) announced(ids []int) (data []*op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		o := r.h.ops[id]
		if o.seen == 0 {
			o.seen = r.h.tick()
		} else if o.writes(queue) {
			r.t.Errorf("doubled: a second worker got %v", o)
		}
		data = append(data, r.h.ops[max(id-jobKeys, 0):id+1]...)
	}
	return data
}

// subscribe receives messages until the connection is closed.
func (r *Run) subscribe(g *generator, c *conn) error {
	defer context.AfterFunc(r.ended, func() { c.Close() })()
	for tag := range channels {
		replies, err := c.do([]string{"SUBSCRIBE", g.object(channel, tag).key()})
		if err != nil {
			return err
		}
		if err, failed := replies[0].(replyError); failed {
			return err
		}
	}
	r.mu.Lock()
	first := len(r.h.ops) // earlier messages may also have reached the previous connection
	r.mu.Unlock()
	r.subscribed.Store(true)
	for {
		message, err := c.read()
		if r.ended.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) { // a subscriber may be idle for any time
			return errDone
		} else if err != nil {
			return err
		}
		ids := slices.DeleteFunc(idsIn(message), func(id int) bool { return id < first })
		r.mu.Lock()
		r.h.messages = append(r.h.messages, ids...)
		r.mu.Unlock()
		select {
		case r.published <- r.announced(ids):
		default:
		}
	}
}

// readPublished reads the data of a message that has just arrived.
func (r *Run) readPublished(_ *generator, c *conn) error {
	select {
	case data := <-r.published:
		return r.roundTrip(c, singly(r.readsOf(data)...))
	case <-r.stop:
		return errDone
	}
}

func (r *Run) roundTrip(c *conn, ops []*op) error {
	if len(ops) == 0 {
		return nil
	}
	if err := r.send(c, ops); err != nil {
		return err
	}
	return r.receive(c, ops)
}

// send adds operations to the history, and sends them in one write.
func (r *Run) send(c *conn, ops []*op) error {
	var requests [][]string
	r.mu.Lock()
	now := r.h.tick()
	for _, o := range ops {
		o.id, o.conn, o.sent = len(r.h.ops), c.id, now
		r.h.ops, requests = append(r.h.ops, o), append(requests, o.requests()...)
	}
	r.mu.Unlock()
	return c.write(requests...)
}

func (r *Run) receive(c *conn, ops []*op) error {
	for _, o := range ops {
		n := 1
		if o.form == multi {
			n = len(o.accesses) + 2
		}
		replies, err := c.readAll(n)
		if err != nil {
			return fmt.Errorf("%v: %w", o, err)
		}
		r.mu.Lock()
		if o.answered = r.h.tick(); !o.setReply(replies[n-1]) && !r.t.Failed() {
			r.t.Errorf("reply: %q to %v", replies, o)
		}
		r.mu.Unlock()
	}
	return nil
}
