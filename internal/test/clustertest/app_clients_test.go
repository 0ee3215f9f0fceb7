package clustertest

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// This file has clients that use an evicting cache as applications do, for TestRehearsal and TestOverload. Each value
// follows from its name, so every reply can be checked. A miss is always legal, and a wrong or outdated value never.

const (
	smallestValue, largestValue = 100, 1 << 20
	appTimeout                  = 2 * time.Minute // only ends a hang; a node may make large requests wait
)

// errWrongReply marks the errors that no fault excuses.
var errWrongReply = errors.New("wrong reply")

// noise is the text of which all values are parts, so that making and checking them allocates nothing.
var noise = sync.OnceValue(func() string {
	text := make([]byte, 2*largestValue)
	rand.NewChaCha8([32]byte{}).Read(text)
	for i := 0; testenv.Compression() && i < len(text); i += 64 {
		clear(text[i : i+40])
	}
	return string(text)
})

// valueNamed returns the value of a size that belongs to a name.
func valueNamed(name string, size int) string {
	return noise()[crc32.ChecksumIEEE([]byte(name))%largestValue:][:size]
}

// checkValue returns an error unless got is want, or "" for a miss.
func checkValue(key, got, want string) error {
	if got != "" && got != want {
		return fmt.Errorf("%w: %s has %d bytes %.12q, want %d bytes %.12q", errWrongReply, key, len(got), got, len(want), want)
	}
	return nil
}

// labeled returns a job or a message, which starts with its name.
func labeled(name string, size int) string {
	return fmt.Sprint(name, " ", size, " ", valueNamed(name, size))
}

func checkLabeled(text string) (name string, err error) {
	name, rest, _ := strings.Cut(text, " ")
	size, value, _ := strings.Cut(rest, " ")
	if size != strconv.Itoa(len(value)) || len(value) > largestValue || value != valueNamed(name, len(value)) {
		return "", fmt.Errorf("%w: nobody has sent the %d bytes %.40q", errWrongReply, len(text), text)
	}
	return name, nil
}

// unlessMiss returns nil for a miss.
func unlessMiss(err error) error {
	if errors.Is(err, redis.Nil) || rueidis.IsRedisNil(err) {
		return nil
	}
	return err
}

func pauseFor(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// app is a kind of client. It returns the step that the client repeats until its first error.
type app func(s *appSession) (step func() error)

// appSession is one client of one node. A write that failed may still be applied later, so a client that continues
// after an error needs a new session, with other keys.
type appSession struct {
	ctx    context.Context // closes the session's connections when it ends
	node   *Node
	cl     *redis.Client
	id     int    // among the clients of its kind
	prefix string // of the keys that only this session writes
	rng    *rand.Rand
	names  int
}

// appOptions disable retries, which would hide a disconnection.
func appOptions(n *Node) *redis.Options {
	return &redis.Options{
		Addr: n.Addr(), Dialer: n.dial, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true, ConnMaxIdleTime: -1,
		DialTimeout: appTimeout, ReadTimeout: appTimeout, WriteTimeout: appTimeout,
	}
}

func newAppSession(ctx context.Context, n *Node, id int, prefix string, rng *rand.Rand) *appSession {
	s := &appSession{ctx: ctx, node: n, cl: redis.NewClient(appOptions(n)), id: id, prefix: prefix, rng: rng}
	context.AfterFunc(ctx, func() { s.cl.Close() })
	return s
}

// newName returns a name that no session has used.
func (s *appSession) newName() string {
	s.names++
	return s.prefix + strconv.Itoa(s.names)
}

// size returns a size up to most, with each order of magnitude equally likely.
func (s *appSession) size(most int) int {
	return int(smallestValue * math.Pow(float64(most)/smallestValue, s.rng.Float64()))
}

func (s *appSession) newValue(most int) string { return valueNamed(s.newName(), s.size(most)) }

// ownKeys writes and reads values of all sizes. A read returns the last write, and an evicted value never returns.
func ownKeys(s *appSession) func() error {
	var values [64]string
	last := 0
	return func() error {
		i := s.rng.IntN(len(values))
		values[i] = s.newValue(largestValue)
		if err := s.cl.Set(s.ctx, fmt.Sprint(s.prefix, "own", i), values[i], 0).Err(); err != nil {
			return err
		}
		if i, last = last, i; s.rng.IntN(2) == 0 {
			i = s.rng.IntN(len(values))
		}
		key := fmt.Sprint(s.prefix, "own", i)
		got, err := s.cl.Get(s.ctx, key).Result()
		if unlessMiss(err) != nil {
			return err
		}
		err, values[i] = checkValue(key, got, values[i]), got
		return err
	}
}

// newKeys writes values of one size, each to a new key.
func newKeys(size int) app {
	return func(s *appSession) func() error {
		return func() error {
			key := s.newName()
			return s.cl.Set(s.ctx, key, valueNamed(key, size), 0).Err()
		}
	}
}

// wholePipeline sends pairs of SET and GET. Like redis-py and Jedis, go-redis reads nothing until it has sent them all.
func wholePipeline(pairs, size int) app {
	return func(s *appSession) func() error {
		return func() error {
			pipe, reads := s.cl.Pipeline(), map[string]*redis.StringCmd{}
			for range pairs {
				key := s.newName()
				pipe.Set(s.ctx, key, valueNamed(key, size), 0)
				reads[key] = pipe.Get(s.ctx, key)
			}
			err := execPipeline(s.ctx, pipe)
			for key, read := range reads {
				err = errors.Join(err, checkValue(key, read.Val(), valueNamed(key, size)))
			}
			return err
		}
	}
}

// execPipeline returns the first error that is not a miss.
func execPipeline(ctx context.Context, pipe redis.Pipeliner) error {
	cmds, err := pipe.Exec(ctx)
	for _, cmd := range cmds {
		if err := unlessMiss(cmd.Err()); err != nil {
			return err
		}
	}
	return unlessMiss(err)
}

// sharedValues are keys that many clients read. Whoever misses one writes it again.
type sharedValues struct {
	keys []string
	size int
}

func newSharedValues(name string, count, size int) sharedValues {
	v := sharedValues{size: size}
	for i := range count {
		v.keys = append(v.keys, fmt.Sprint(name, ":", i))
	}
	return v
}

func (v sharedValues) checkOrRefill(ctx context.Context, cl redis.Cmdable, got func(i int) string) error {
	for i, key := range v.keys {
		want := valueNamed(key, v.size)
		err := checkValue(key, got(i), want)
		if got(i) == "" {
			err = cl.Set(ctx, key, want, 0).Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v sharedValues) getThrough(ctx context.Context, cl redis.Cmdable) error {
	pipe, reads := cl.Pipeline(), make([]*redis.StringCmd, len(v.keys))
	for i, key := range v.keys {
		reads[i] = pipe.Get(ctx, key)
	}
	if err := execPipeline(ctx, pipe); err != nil {
		return err
	}
	return v.checkOrRefill(ctx, cl, func(i int) string { return reads[i].Val() })
}

// get reads all values with a pipeline of GETs.
func (v sharedValues) get(s *appSession) func() error {
	return func() error { return v.getThrough(s.ctx, s.cl) }
}

// getFromPrimaries is get with a cluster client.
func (v sharedValues) getFromPrimaries(s *appSession) func() error {
	cl := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{s.node.Addr()}, DialTimeout: appTimeout, ReadTimeout: appTimeout, WriteTimeout: appTimeout,
	})
	context.AfterFunc(s.ctx, func() { cl.Close() })
	return func() error { return v.getThrough(s.ctx, cl) }
}

func (v sharedValues) mget(s *appSession) func() error {
	return func() error {
		got, err := s.cl.MGet(s.ctx, v.keys...).Result()
		if err != nil {
			return err
		}
		if len(got) != len(v.keys) {
			return fmt.Errorf("%w: MGET of %d keys has %d values", errWrongReply, len(v.keys), len(got))
		}
		return v.checkOrRefill(s.ctx, s.cl, func(i int) string {
			value, _ := got[i].(string)
			return value
		})
	}
}

// wholeCollection is a collection that is written by one command and read by one, so it is complete or absent.
type wholeCollection struct {
	read     string // HGETALL, LRANGE, SMEMBERS or ZRANGE
	key      string
	elements int
	size     int // of an element, without its number
}

// element starts with its number, in 6 digits.
func (c wholeCollection) element(i int) string { return fmt.Sprintf("%06d", i) + c.body(i) }

func (c wholeCollection) body(i int) string { return valueNamed(c.key, c.size+c.elements)[i:][:c.size] }

func (c wholeCollection) write(s *appSession) error {
	args := []any{map[string]string{"HGETALL": "HSET", "LRANGE": "RPUSH", "SMEMBERS": "SADD", "ZRANGE": "ZADD"}[c.read], c.key}
	for i := range c.elements {
		if c.read == "HGETALL" || c.read == "ZRANGE" {
			args = append(args, i)
		}
		args = append(args, c.element(i))
	}
	tx := s.cl.TxPipeline()
	tx.Del(s.ctx, c.key)
	tx.Do(s.ctx, args...)
	return execPipeline(s.ctx, tx)
}

// check reads the collection, and writes it again if it is absent.
func (c wholeCollection) check(s *appSession) error {
	var read *redis.StringSliceCmd
	stride := 1
	switch c.read {
	case "HGETALL":
		read, stride = redis.NewStringSliceCmd(s.ctx, c.read, c.key), 2
	case "SMEMBERS":
		read = redis.NewStringSliceCmd(s.ctx, c.read, c.key)
	default:
		read = redis.NewStringSliceCmd(s.ctx, c.read, c.key, 0, -1)
	}
	if err := s.cl.Process(s.ctx, read); err != nil {
		return err
	}
	got, seen := read.Val(), make([]bool, c.elements)
	if len(got) == 0 {
		return c.write(s)
	}
	if len(got) != stride*c.elements {
		return fmt.Errorf("%w: %s %s has %d elements, want %d", errWrongReply, c.read, c.key, len(got)/stride, c.elements)
	}
	bodies := valueNamed(c.key, c.size+c.elements)
	for at := stride - 1; at < len(got); at += stride {
		number := got[at][:min(len(got[at]), 6)]
		i, err := strconv.Atoi(number)
		isNew := err == nil && uint(i) < uint(c.elements) && !seen[i]
		if !isNew || got[at][len(number):] != bodies[i:][:c.size] {
			return fmt.Errorf("%w: %s %s has the element %.20q", errWrongReply, c.read, c.key, got[at])
		}
		seen[i] = true
	}
	return nil
}

// reader is the app that reads a collection which all its clients share.
func (c wholeCollection) reader(s *appSession) func() error {
	return func() error { return c.check(s) }
}

// ownCollections writes and reads collections of all types, with up to 1 MB.
func ownCollections(s *appSession) func() error {
	return func() error {
		read := []string{"HGETALL", "LRANGE", "SMEMBERS", "ZRANGE"}[s.rng.IntN(4)]
		c := wholeCollection{read: read, key: s.newName(), size: s.size(10_000)}
		c.elements = 1 + s.size(largestValue)/c.size
		if err := c.write(s); err != nil {
			return err
		}
		return c.check(s)
	}
}

// swapScript replaces the values of two keys, and returns the old ones.
const swapScript = `return {redis.call('SET', KEYS[1], ARGV[1], 'GET') or '', redis.call('SET', KEYS[2], ARGV[2], 'GET') or ''}`

// ownScripts runs scripts on keys of two slots. Like some applications, it sends a new source text each time.
func ownScripts(s *appSession) func() error {
	keys, values := []string{s.newName(), s.newName()}, []string{"", ""}
	return func() error {
		old, source := values, fmt.Sprintf("%s -- %-2000s", swapScript, s.newName())
		values = []string{s.newValue(100_000), s.newValue(100_000)}
		got, err := s.cl.Eval(s.ctx, source, keys, values[0], values[1]).StringSlice()
		if err != nil {
			return err
		}
		if len(got) != len(keys) {
			return fmt.Errorf("%w: the script returns %d values", errWrongReply, len(got))
		}
		return errors.Join(checkValue(keys[0], got[0], old[0]), checkValue(keys[1], got[1], old[1]))
	}
}

// jobQueues are lists with producers and blocked workers. Eviction may lose a job, but none is delivered twice.
type jobQueues struct {
	count     int
	delivered sync.Map
}

func (q *jobQueues) producer(s *appSession) func() error {
	return func() error {
		return s.cl.RPush(s.ctx, fmt.Sprint("jobs:", s.rng.IntN(q.count)), labeled(s.newName(), s.size(100_000))).Err()
	}
}

func (q *jobQueues) worker(s *appSession) func() error {
	return func() error {
		popped, err := s.cl.BLPop(s.ctx, 0, fmt.Sprint("jobs:", s.id%q.count)).Result()
		if err != nil {
			return err
		}
		name, err := checkLabeled(popped[1])
		if _, twice := q.delivered.LoadOrStore(strings.Clone(name), true); twice && err == nil {
			return fmt.Errorf("%w: the job %s is delivered twice", errWrongReply, name)
		}
		return err
	}
}

const newsChannel = "news"

// publishNews publishes messages in one pipeline.
func publishNews(s *appSession, messages int, size func() int) error {
	pipe := s.cl.Pipeline()
	for range messages {
		pipe.Publish(s.ctx, newsChannel, labeled(s.newName(), size()))
	}
	return execPipeline(s.ctx, pipe)
}

func newsPublisher(s *appSession) func() error {
	return func() error { return publishNews(s, 10, func() int { return s.size(50_000) }) }
}

// subscribeToNews returns a function that receives and checks the next message, once the subscription is confirmed.
func subscribeToNews(s *appSession) (receive func() error, err error) {
	sub := s.cl.Subscribe(s.ctx, newsChannel)
	context.AfterFunc(s.ctx, func() { sub.Close() })
	_, err = sub.ReceiveTimeout(s.ctx, appTimeout)
	return func() error {
		m, err := sub.ReceiveMessage(s.ctx)
		if err == nil {
			_, err = checkLabeled(m.Payload)
		}
		return err
	}, err
}

func newsSubscriber(s *appSession) func() error {
	receive, err := subscribeToNews(s)
	if err != nil {
		return func() error { return err }
	}
	return receive
}

// cachingReader uses the client-side cache of rueidis. It has the node track many new keys, and checks that a write
// through another connection invalidates the cached value.
func cachingReader(s *appSession) func() error {
	opt := rueidis.ClientOption{
		InitAddress: []string{s.node.Addr()}, ForceSingleClient: true, DisableRetry: true, PipelineMultiplex: -1,
		CacheSizeEachConn: 4 << 20, ConnWriteTimeout: appTimeout,
	}
	var last lastError
	opt.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
		nc, err := s.node.dial(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return errorSpy{nc, &last}, nil
	}
	r, err := rueidis.NewClient(opt)
	if err != nil {
		return func() error { return err }
	}
	context.AfterFunc(s.ctx, r.Close)
	key, value := s.newName(), ""
	return func() error {
		absent := make([]rueidis.CacheableTTL, 200)
		for i := range absent {
			absent[i] = rueidis.CT(r.B().Get().Key(s.newName()).Cache(), time.Hour)
		}
		for _, reply := range r.DoMultiCache(s.ctx, absent...) {
			got, err := reply.ToString()
			if err := errors.Join(unlessMiss(err), checkValue("a key that was never written", got, "")); err != nil {
				return last.explain(err)
			}
		}
		old := value
		value = s.newValue(100_000)
		if err := s.cl.Set(s.ctx, key, value, 0).Err(); err != nil {
			return err
		}
		var got string
		var err error
		poll(appTimeout, func() bool {
			got, err = r.DoCache(s.ctx, r.B().Get().Key(key).Cache(), time.Hour).ToString()
			return err != nil || got != old || s.ctx.Err() != nil
		})
		if err != nil || s.ctx.Err() != nil {
			return last.explain(unlessMiss(err))
		}
		return checkValue(key+" in the client-side cache", got, value)
	}
}

// lastError is a client's last error reply. rueidis does not tell why an EXEC has failed.
type lastError struct{ reply atomic.Value }

// errorSpy records the error replies of one connection.
type errorSpy struct {
	net.Conn
	last *lastError
}

func (e errorSpy) Read(p []byte) (int, error) {
	n, err := e.Conn.Read(p)
	for line := range bytes.Lines(p[:n]) {
		if line[0] == '-' {
			e.last.reply.Store(string(line))
		}
	}
	return n, err
}

func (e *lastError) explain(err error) error {
	if errors.Is(err, rueidis.ErrDoCacheAborted) {
		return fmt.Errorf("%w; the last error reply was %.200q", err, e.reply.Load())
	}
	return err
}
