package clustertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	sentinelMaster    = "mymaster"
	sentinelWritePace = 20 * time.Millisecond
	sentinelJobPace   = 100 * time.Millisecond // a job costs far more CPU time than a write
)

// sentinelClient is a client library or a job queue that finds its server through Sentinel.
type sentinelClient struct {
	name  string // "go-redis", or a program bin/clients/NAME-sentinel
	tuned bool   // it has the options of docs/howto/sentinel.md, instead of its defaults
	queue bool   // it enqueues and runs jobs
}

func (c sentinelClient) options() string {
	if c.tuned {
		return "tuned"
	}
	return "default"
}

// key names the client's list or queue.
func (c sentinelClient) key() string { return c.name + "-" + c.options() }

// sentinelWriter makes one client write unique ids, one at a time, and records the outcomes.
//
// A client program gets the arguments default|tuned KEY SENTINEL..., and one id on each line of its input. It appends
// the id to the list KEY, and prints "ok" or "error TEXT". A job queue enqueues a job instead, which prints "ran ID".
// If its library discards a job that the server has delivered, it prints "dropped ID REASON".
type sentinelWriter struct {
	sentinelClient
	log     tailBuffer
	writing sync.Mutex  // held during a write
	ended   atomic.Bool // the program has exited

	mu       sync.Mutex // guards what follows
	acked    []string
	ran      map[string]int    // how often each job has run
	dropped  map[string]string // why the library has discarded each of these jobs
	progress time.Time         // of the latest acknowledged write, or job that ran
	phase    writerPhase
}

// writerPhase is what a client has seen since a fault began.
type writerPhase struct {
	pause     time.Duration // the longest time without progress
	errors    int
	lastError error
}

// startSentinelWriter starts the client, which writes until the test ends.
func startSentinelWriter(t *testing.T, client sentinelClient, sentinels []string) *sentinelWriter {
	t.Helper()
	w := &sentinelWriter{sentinelClient: client, ran: map[string]int{}, dropped: map[string]string{}}
	connect, pace := w.startProgram, sentinelWritePace
	if client.name == "go-redis" {
		connect = w.connectGoRedis
	}
	if client.queue {
		pace = sentinelJobPace
	}
	ctx := t.Context()
	write := connect(t, sentinels)
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(pace)
		defer tick.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			id := strconv.Itoa(i)
			w.writing.Lock()
			w.record(id, write(id))
			w.writing.Unlock()
			<-tick.C
		}
	})
	t.Cleanup(func() {
		running.Wait()
		if t.Failed() && w.log.String() != "" {
			t.Logf("log of %s:\n%s", w.key(), w.log.String())
		}
	})
	return w
}

func (w *sentinelWriter) connectGoRedis(t *testing.T, sentinels []string) (write func(id string) error) {
	opt := &redis.FailoverOptions{MasterName: sentinelMaster, SentinelAddrs: sentinels}
	if w.tuned {
		opt.MaxRetries, opt.ReadTimeout, opt.DialTimeout = -1, 6*time.Second, 10*time.Second
	}
	client, ctx := redis.NewFailoverClient(opt), t.Context()
	context.AfterFunc(ctx, func() { client.Close() })
	return func(id string) error { return client.RPush(ctx, w.key(), id).Err() }
}

func (w *sentinelWriter) startProgram(t *testing.T, sentinels []string) (write func(id string) error) {
	t.Helper()
	program := testenv.Tool(t, filepath.Join(testenv.Clients(t), w.name+"-sentinel"))
	cmd := testenv.CommandContext(t.Context(), program, append([]string{w.options(), w.key()}, sentinels...)...)
	cmd.Stderr = &w.log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatalf("start %s: %v", w.name, err)
	}
	replies := make(chan error, 1) // one write is in flight
	go func() {
		defer close(replies)
		defer w.ended.Store(true)
		w.readReplies(out, replies)
		fmt.Fprintf(&w.log, "-- the process has ended: %v\n", cmd.Wait())
	}()
	return func(id string) error {
		if _, err := fmt.Fprintln(in, id); err != nil {
			return err
		}
		if err, open := <-replies; open {
			return err
		}
		return errors.New("the program has ended")
	}
}

func (w *sentinelWriter) readReplies(out io.Reader, replies chan<- error) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch word, rest, _ := strings.Cut(lines.Text(), " "); word {
		case "ok":
			replies <- nil
		case "error":
			replies <- errors.New(rest)
		case "ran":
			w.mu.Lock()
			w.ran[rest]++
			w.noteProgress()
			w.mu.Unlock()
		case "dropped":
			id, reason, _ := strings.Cut(rest, " ")
			w.mu.Lock()
			w.dropped[id] = reason
			w.mu.Unlock()
		default:
			fmt.Fprintln(&w.log, lines.Text())
		}
	}
}

func (w *sentinelWriter) record(id string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.phase.errors++
		w.phase.lastError = err
		return
	}
	w.acked = append(w.acked, id)
	if !w.queue {
		w.noteProgress()
	}
}

// noteProgress needs w.mu.
func (w *sentinelWriter) noteProgress() {
	now := time.Now()
	if !w.progress.IsZero() {
		w.phase.pause = max(w.phase.pause, now.Sub(w.progress))
	}
	w.progress = now
}

// endPhase returns what the client has seen since the previous call.
func (w *sentinelWriter) endPhase() writerPhase {
	w.mu.Lock()
	defer w.mu.Unlock()
	phase := w.phase
	w.phase = writerPhase{}
	return phase
}

// acknowledged returns the ids that have been acknowledged so far.
func (w *sentinelWriter) acknowledged() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.acked
}

// hasDone reports whether more than n writes have been acknowledged, and the job of a later one has run.
func (w *sentinelWriter) hasDone(n int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := n; i < len(w.acked); i++ {
		if !w.queue || w.ran[w.acked[i]] > 0 {
			return true
		}
	}
	return false
}

// jobOutcome counts the jobs among ids that have not reached the worker, and the repeated runs.
func (w *sentinelWriter) jobOutcome(ids []string) (lost, repeated int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	kept := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return w.dropped[id] != "" })
	return countOutcome(kept, w.ran)
}

// droppedJobs returns the reason for each job that the library has discarded.
func (w *sentinelWriter) droppedJobs() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.dropped)
}

func countOutcome(acked []string, applied map[string]int) (lost, repeated int) {
	for _, id := range acked {
		if applied[id] == 0 {
			lost++
		} else {
			repeated += applied[id] - 1
		}
	}
	return lost, repeated
}
