package migrate

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Source is the client's database in this cluster.
type Source struct {
	DB uint8
	// Do runs encoded requests concurrently, and returns the RESP2 reply to each.
	Do func(requests ...[]byte) [][]byte
}

const resp2 = 2

// replyError returns the error for a reply that lacks the expected type.
func replyError(reply []byte) error {
	if !resp.IsError(reply) {
		return errors.New(resp.ErrInternal)
	}
	return errors.New(string(bytes.TrimPrefix(bytes.TrimSpace(reply[1:]), []byte(command.ExecAborted))))
}

func (s Source) each(entries []*entry, request func(*entry) []byte) [][]byte {
	requests := make([][]byte, len(entries))
	for i, e := range entries {
		requests[i] = request(e)
	}
	return s.Do(requests...)
}

// measure sets the entries' sizes.
func (s Source) measure(entries []*entry) error {
	replies := s.each(entries, func(e *entry) []byte {
		return resp.AppendCommand(nil, [][]byte{[]byte("MEMORY"), []byte("USAGE"), e.key})
	})
	for i, reply := range replies {
		if resp.IsError(reply) {
			return replyError(reply)
		}
		entries[i].size, _ = resp.ParseInt(reply)
	}
	return nil
}

func keysOf(entries []*entry) (keys [][]byte) {
	for _, e := range entries {
		keys = append(keys, e.key)
	}
	return keys
}

// watch sets the entries' marks. Either unwatch or deleteUnchanged must follow for each.
func (s Source) watch(entries []*entry) error {
	reply := s.Do(command.WatchRequest(nil, keysOf(entries), false))[0]
	marks := command.ParseMarks(reply, len(entries))
	if marks == nil {
		return replyError(reply)
	}
	for i, e := range entries {
		e.mark = marks[i]
	}
	return nil
}

func (s Source) unwatch(entries []*entry) {
	if len(entries) > 0 {
		s.Do(command.WatchRequest(nil, keysOf(entries), true))
	}
}

// readCommands yield the fields of a value.
var readCommands = [...]string{"DUMP", "PTTL", "PEXPIRETIME"}

// read sets the values of a batch.
func (s Source) read(batch []*entry) error {
	if isLarge(batch) { // in a transaction, DUMP would not yield to other clients
		var requests [][]byte
		for _, name := range readCommands {
			requests = append(requests, resp.AppendCommand(nil, [][]byte{[]byte(name), batch[0].key}))
		}
		return batch[0].parse(s.Do(requests...))
	}
	replies := s.each(batch, func(e *entry) []byte {
		var q command.Queue
		for _, name := range readCommands {
			q.AddArgs(command.ReadOnly, [][]byte{[]byte(name), e.key}, s.DB, resp2, false)
		}
		return q.Request()
	})
	for i, reply := range replies {
		n, body, ok := resp.ParseArray(reply)
		if !ok || n != len(readCommands) {
			return replyError(reply)
		}
		parts := make([][]byte, n)
		for j := range parts {
			parts[j], body = resp.CutReply(body)
		}
		if err := batch[i].parse(parts); err != nil {
			return err
		}
	}
	return nil
}

// parse decodes the replies to readCommands.
func (v *value) parse(replies [][]byte) error {
	for _, reply := range replies {
		if resp.IsError(reply) {
			return replyError(reply)
		}
	}
	const missing, persistent = -2, -1
	ttl, _ := resp.ParseInt(replies[1])
	if *v = (value{}); ttl == missing {
		return nil
	}
	if ttl != persistent {
		v.ttlMillis = max(ttl, 1)
	}
	v.payload, _ = resp.ParseBulk(replies[0])
	v.expiresAt, _ = resp.ParseInt(replies[2])
	return nil
}

// deleteUnchanged deletes each key that still has its mark, and returns the others.
func (s Source) deleteUnchanged(entries []*entry) (changed []*entry, err error) {
	replies := s.each(entries, func(e *entry) []byte {
		var q command.Queue
		q.Watch(e.key, e.mark, s.DB)
		q.AddArgs(command.Write|command.FreesMemory, [][]byte{[]byte("DEL"), e.key}, s.DB, resp2, false)
		return q.Request()
	})
	for i, reply := range replies {
		switch result := bytes.TrimPrefix(reply, []byte("*1\r\n")); string(result) {
		case ":1\r\n":
		case "*-1\r\n", ":0\r\n":
			changed = append(changed, entries[i])
		default:
			err = cmp.Or(err, replyError(result))
		}
	}
	return changed, err
}
