package clustertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const publishEvery = 100 * time.Millisecond

// libraryInbox records what one client library has received.
type libraryInbox struct {
	name string     // name of the library and of its channel
	log  tailBuffer // the library's errors

	mu     sync.Mutex
	newest map[string]int64 // publish time of the last message in Unix ms, by kind of subscription
}

func (h *libraryInbox) record(kind, text string) {
	at, _ := strconv.ParseInt(text, 10, 64)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.newest[kind] = at
}

func (h *libraryInbox) lastErrors() string {
	text := h.log.String()
	return text[max(0, len(text)-1500):]
}

// receivedSince reports whether a subscription has delivered a message published after the given time.
func (h *libraryInbox) receivedSince(kind string, after time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.newest[kind] > after.UnixMilli()
}

// subscribingLibrary subscribes to a channel, a pattern and a shard channel on one node, and publishes the time through
// another, until ctx ends.
type subscribingLibrary func(ctx context.Context, h *libraryInbox, cluster bool, subscriber, publisher *Node) error

// subscribeAcrossRestarts runs each library in plain and cluster mode. All must resubscribe after each node's restart.
func subscribeAcrossRestarts(t *testing.T, libraries map[string]subscribingLibrary) {
	t.Helper()
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	var all []*libraryInbox
	for name, library := range libraries {
		for _, cluster := range []bool{false, true} {
			h, i := &libraryInbox{name: name + "-" + modeOf(cluster), newest: map[string]int64{}}, len(all)
			all = append(all, h)
			wg.Go(func() {
				if err := library(ctx, h, cluster, c.Nodes[i%3], c.Nodes[(i+1)%3]); ctx.Err() == nil {
					t.Errorf("%s has ended: %v", h.name, err)
				}
			})
		}
	}
	defer func() {
		if t.Failed() {
			for _, h := range all {
				t.Logf("the last errors of %s:\n%s", h.name, h.lastErrors())
			}
		}
	}()
	awaitAll := func(when string) {
		t.Helper()
		since := time.Now()
		for _, h := range all {
			for _, kind := range []string{"channel", "pattern", "shard"} {
				Eventually(t, replyTimeout, fmt.Sprintf("%s to receive on its %s %s", h.name, kind, when), func() bool { return h.receivedSince(kind, since) })
			}
		}
	}
	awaitAll("at first")
	for i, n := range c.Nodes {
		if i == 0 {
			n.Kill()
		} else {
			n.Stop()
		}
		n.Start()
		c.WaitHealthy()
		awaitAll(fmt.Sprintf("after a restart of node %d", i))
	}
}

func modeOf(cluster bool) string {
	if cluster {
		return "cluster"
	}
	return "plain"
}

// publishTime calls publish with the time until the context ends.
func publishTime(ctx context.Context, h *libraryInbox, publish func(now string) error) error {
	for tick := time.Tick(publishEvery); ctx.Err() == nil; <-tick {
		if err := publish(strconv.FormatInt(time.Now().UnixMilli(), 10)); err != nil {
			fmt.Fprintln(&h.log, err)
		}
	}
	return nil
}

func goRedisSubscribes(ctx context.Context, h *libraryInbox, cluster bool, subscriber, publisher *Node) error {
	open := func(n *Node) redis.UniversalClient {
		return redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{n.Addr()}, IsClusterMode: cluster})
	}
	sub, pub := open(subscriber), open(publisher)
	defer sub.Close()
	defer pub.Close()
	for kind, ps := range map[string]*redis.PubSub{"channel": sub.Subscribe(ctx, h.name), "pattern": sub.PSubscribe(ctx, h.name+"*"), "shard": sub.SSubscribe(ctx, h.name)} {
		defer ps.Close()
		messages := ps.Channel()
		go func() {
			for m := range messages {
				h.record(kind, m.Payload)
			}
		}()
	}
	return publishTime(ctx, h, func(now string) error {
		return errors.Join(pub.Publish(ctx, h.name, now).Err(), pub.SPublish(ctx, h.name, now).Err())
	})
}

func rueidisSubscribes(ctx context.Context, h *libraryInbox, cluster bool, subscriber, publisher *Node) error {
	var clients []rueidis.Client
	for _, n := range []*Node{subscriber, publisher} {
		cl, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{n.Addr()}, ForceSingleClient: !cluster, DisableCache: true})
		if err != nil {
			return err
		}
		defer cl.Close()
		clients = append(clients, cl)
	}
	sub, pub := clients[0], clients[1]
	for kind, command := range map[string]rueidis.Completed{
		"channel": sub.B().Subscribe().Channel(h.name).Build(),
		"pattern": sub.B().Psubscribe().Pattern(h.name + "*").Build(),
		"shard":   sub.B().Ssubscribe().Channel(h.name).Build(),
	} {
		go func() {
			err := sub.Receive(ctx, command, func(m rueidis.PubSubMessage) { h.record(kind, m.Message) })
			fmt.Fprintln(&h.log, "Receive has returned:", err)
		}()
	}
	return publishTime(ctx, h, func(now string) error {
		return errors.Join(
			pub.Do(ctx, pub.B().Publish().Channel(h.name).Message(now).Build()).Error(),
			pub.Do(ctx, pub.B().Spublish().Channel(h.name).Message(now).Build()).Error(),
		)
	})
}

// TestLibrariesSubscribe runs the Go libraries, and the programs in testdata/clients, which print the kind and text of
// each message.
func TestLibrariesSubscribe(t *testing.T) {
	parallel(t)
	libraries := map[string]subscribingLibrary{"go-redis": goRedisSubscribes, "rueidis": rueidisSubscribes}
	t.Run("find the programs", func(t *testing.T) { // if it skips, the Go libraries still run
		dir := testenv.Clients(t)
		for _, name := range []string{"ioredis", "node-redis", "redis-py"} {
			libraries[name] = func(ctx context.Context, h *libraryInbox, cluster bool, subscriber, publisher *Node) error {
				cmd := testenv.CommandContext(ctx, filepath.Join(dir, name+"-channels"), modeOf(cluster), h.name, subscriber.host, strconv.Itoa(subscriber.Port), strconv.Itoa(publisher.Port))
				cmd.Stderr = &h.log
				out, err := cmd.StdoutPipe()
				if err == nil {
					err = cmd.Start()
				}
				if err != nil {
					return err
				}
				for lines := bufio.NewScanner(out); lines.Scan(); {
					kind, text, _ := strings.Cut(lines.Text(), " ")
					h.record(kind, text)
				}
				return cmd.Wait()
			}
		}
	})
	subscribeAcrossRestarts(t, libraries)
}
