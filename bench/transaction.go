package main

import (
	"bufio"
	"cmp"
	"strconv"

	"github.com/ringcache/ringcache/bench/load"
)

// testMulti sends MULTI, SET, GET, INCR, EXEC on two keys of one slot, and counts that as one request.
const testMulti = "multi"

// testCrossSlot is testMulti with keys in different slots, which may have different primaries.
const testCrossSlot = "multi-apart"

// testScript runs the commands of testMulti with EVAL.
const testScript = "script"

const scriptSource = "redis.call('SET',KEYS[1],ARGV[1]) redis.call('GET',KEYS[1]) return redis.call('INCR',KEYS[2])"

// isOwn reports whether a test needs bench/load because redis-benchmark lacks it.
func isOwn(test string) bool {
	return test == testMulti || test == testCrossSlot || test == testScript
}

const transactionReplies = 5

// asTransactions configures o for testMulti or testCrossSlot.
func (d *dataset) asTransactions(o *load.Options, crossSlot bool) {
	open, end := "{", "}n"
	if crossSlot {
		open, end = "", "n"
	}
	o.Request = func(b []byte, i uint64) []byte {
		key := mix(i) % d.keys
		b = d.appendSet(append(b, "*1\r\n$5\r\nMULTI\r\n"...), key)
		b = appendBulkHead(append(d.appendGet(b, key), "*2\r\n$4\r\nINCR\r\n"...), d.keyLen+len(open)+len(end))
		return append(append(d.appendKey(append(b, open...), key), end...), "\r\n*1\r\n$4\r\nEXEC\r\n"...)
	}
	o.Reply = readReplies(transactionReplies)
}

// asScripts configures o for testScript.
func (d *dataset) asScripts(o *load.Options) {
	head := "*6\r\n$4\r\nEVAL\r\n$" + strconv.Itoa(len(scriptSource)) + "\r\n" + scriptSource + "\r\n$1\r\n2\r\n"
	o.Request = func(b []byte, i uint64) []byte {
		key := mix(i) % d.keys
		b = append(d.appendKey(appendBulkHead(append(b, head...), d.keyLen), key), '\r', '\n')
		b = append(d.appendKey(append(appendBulkHead(b, d.keyLen+len("{}n")), '{'), key), "}n\r\n"...)
		return append(d.appendValue(appendBulkHead(b, d.valueLen), key), '\r', '\n')
	}
	o.Reply = load.RESP
}

// readReplies returns a reader that treats n replies as one.
func readReplies(n int) func(rd *bufio.Reader) (message string, err error) {
	return func(rd *bufio.Reader) (string, error) { return readEach(rd, n, load.RESP) }
}

// readEach reads n replies, and returns the first error reply among them.
func readEach(rd *bufio.Reader, n int, reply load.Reply) (message string, err error) {
	for range n {
		m, err := reply(rd)
		if err != nil {
			return "", err
		}
		message = cmp.Or(message, m)
	}
	return message, nil
}
