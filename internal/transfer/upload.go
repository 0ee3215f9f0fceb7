package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/internal/transfer/split"
	"github.com/ringcache/ringcache/ring"
)

const (
	// StagingPrefix starts the names of the keys in which large values are assembled.
	StagingPrefix = importlease.KeyPrefix

	// stagingTTL is how long a staging key outlives its last piece. It allows for a failover.
	stagingTTL = 2 * time.Minute
	// noKey is what PEXPIRETIME replies for a missing key.
	noKey = -2
)

var (
	errIndivisible = errors.New("the value cannot be sent in pieces")
	errStagingLost = errors.New("the target has evicted, deleted or rolled back the partial value")
)

// upload assembles a value in a staging key of the same slot, and then renames that. So clients see the old value or
// the whole new one. Each piece is a transaction:
//
//	MULTI; PEXPIRETIME staging; commands; PEXPIRE staging; PEXPIRETIME staging; EXEC
//
// The TTL removes what a killed import leaves behind. The expiry time is also the key's version: each piece must find
// the one that the previous piece has left, which exposes an eviction, a flush, and a failover that loses writes.
//
// RPUSH cannot be repeated, so after any failure the upload deletes the staging key, and starts over with another.
// Late requests of a failed attempt can then change neither the new staging key nor the real one.
type upload struct {
	*reader       // at the key
	limit   int64 // bytes of one argument
	writer  *writer
	target  *Target
	inDoubt bool // an attempt may have renamed its staging key

	// The state of one attempt:
	conn     *client.Conn
	staging  string
	version  int64 // the staging key's expiry time
	pieces   int64
	commands [][]string // of the next piece
	bytes    int64      // their size
}

// stagingName returns a new name in the slot of key.
func stagingName(key []byte) string {
	var tag []byte
	for n, slot := int64(0), ring.SlotOf(key); tag == nil || ring.SlotOf(tag) != slot; n++ {
		tag = strconv.AppendInt(tag[:0], n, 10)
	}
	return fmt.Sprintf("%s{%s}:%s", StagingPrefix, tag, rand.Text())
}

func (u *upload) run(ctx context.Context) error {
	err := retryLong(ctx, func() (progressed bool, err error) {
		u.version = noKey
		err = u.connected(ctx, u.attempt)
		return u.version != noKey, err
	})
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		_ = u.connected(ctx, u.discard) // otherwise the key expires
	}
	return err
}

// connected calls fn with a new connection to the key's database.
func (u *upload) connected(ctx context.Context, fn func(context.Context) error) error {
	c, node, err := u.target.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if u.conn = c; u.entry.DB != 0 {
		_, err = u.call(ctx, 0, []string{"SELECT", strconv.Itoa(u.entry.DB)})
	}
	if err == nil {
		err = fn(ctx)
	}
	if nodeWorks := err == nil || Refused(err) || errors.Is(err, errIndivisible); !nodeWorks && ctx.Err() == nil {
		u.target.avoid(node)
	}
	return err
}

func (u *upload) discard(ctx context.Context) (err error) {
	if u.staging != "" {
		_, err = u.call(ctx, 0, []string{"UNLINK", u.staging})
	}
	return err
}

func (u *upload) attempt(ctx context.Context) (err error) {
	if err := u.discard(ctx); err != nil {
		return err
	}
	u.staging, u.commands, u.bytes = stagingName(u.entry.Key), nil, 0
	if u.entry.Type == "hash" { // this field keeps the key alive if all others expire
		u.commands = [][]string{{"HSET", u.staging, u.staging, ""}}
	}
	splitErr := u.split(u.staging, u.limit, func(args []string) error {
		size := split.Size(args)
		if u.bytes > 0 && u.bytes+size > u.writer.maxBytes {
			err = u.flush(ctx, size)
		}
		u.commands, u.bytes = append(u.commands, args), u.bytes+size
		return err
	})
	if splitErr != nil {
		return cmp.Or(err, Permanent(fmt.Errorf("%w: %w", errIndivisible, splitErr)))
	}
	if err := u.flush(ctx, 0); err != nil {
		return err
	}
	return u.commit(ctx)
}

// flush sends the collected commands when the rate limit allows. next is the size of the command that follows them.
func (u *upload) flush(ctx context.Context, next int64) error {
	delay := u.writer.limit.reserve(time.Now(), u.bytes)
	for ; delay > stagingTTL/2; delay -= stagingTTL / 2 {
		if err := cmp.Or(sleep(ctx, stagingTTL/2), u.sendPiece(ctx, nil, u.bytes)); err != nil {
			return err
		}
	}
	err := cmp.Or(sleep(ctx, delay), u.sendPiece(ctx, u.commands, next))
	u.commands, u.bytes = nil, 0
	return err
}

// sendPiece runs commands, and renews the TTL for long enough to transfer next bytes.
func (u *upload) sendPiece(ctx context.Context, commands [][]string, next int64) error {
	u.pieces++ // added to the TTL, so that two pieces in one millisecond leave different versions
	ttl := strconv.FormatInt((stagingTTL+transferTime(next)).Milliseconds()+u.pieces, 10)
	version := []string{"PEXPIRETIME", u.staging}
	results, err := u.exec(ctx, u.bytes, slices.Concat([][]string{version}, commands, [][]string{{"PEXPIRE", u.staging, ttl}, version}))
	switch {
	case err != nil:
		return err
	case results[0].Int != u.version:
		return errStagingLost
	}
	u.version = results[len(results)-1].Int
	return firstError(results)
}

// commit gives the value its name and its own TTL.
func (u *upload) commit(ctx context.Context) error {
	version, err := u.call(ctx, 0, []string{"WATCH", u.staging}, []string{"PEXPIRETIME", u.staging})
	if err != nil {
		return err
	} else if version.Int != u.version || version.Int == noKey {
		return errStagingLost
	}
	key, replicated := string(u.entry.Key), int64(0)
	commands := [][]string{{"PERSIST", u.staging}, {"RENAME", u.staging, key}}
	switch u.entry.Type {
	case "hash":
		commands = append(commands, []string{"HDEL", key, u.staging})
	case "string": // RENAME copies it
		replicated = u.entry.Size
	}
	if at := u.entry.ExpireAt; at != 0 {
		commands = append(commands, []string{"PEXPIREAT", key, strconv.FormatInt(at, 10)})
	}
	results, err := u.exec(ctx, replicated, commands)
	u.inDoubt = u.inDoubt || !Refused(err)
	return cmp.Or(err, firstError(results))
}

// exec runs a transaction, and returns one result for each command. Each MULTI has its own round trip: if it were
// refused within a pipeline, the commands would run by themselves.
func (u *upload) exec(ctx context.Context, bytes int64, commands [][]string) ([]client.Value, error) {
	if _, err := u.call(ctx, 0, []string{"MULTI"}); err != nil {
		return nil, err
	}
	reply, err := u.call(ctx, bytes, append(commands, []string{"EXEC"})...)
	if err == nil && len(reply.Elems) != len(commands) {
		err = errStagingLost
	}
	return reply.Elems, err
}

// call sends a pipeline that moves about that many bytes. It returns the last reply, or the first error.
func (u *upload) call(ctx context.Context, bytes int64, requests ...[]string) (client.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout+transferTime(bytes))
	defer cancel()
	replies, err := u.conn.Pipeline(ctx, requests...)
	if err != nil {
		return client.Value{}, err
	}
	return replies[len(replies)-1], firstError(replies)
}

// firstError returns the first error reply. For an aborted transaction, that is the cause.
func firstError(replies []client.Value) error {
	for i := range replies {
		if replies[i].Kind == client.KindError {
			return &client.ServerError{Text: strings.TrimPrefix(replies[i].Str, "EXECABORT Transaction discarded because of: ")}
		}
	}
	return nil
}

func transferTime(bytes int64) time.Duration {
	return time.Duration(bytes/slowestBytesPerSecond) * time.Second
}
