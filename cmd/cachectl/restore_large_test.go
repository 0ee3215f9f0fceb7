package main

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestLargeValuesAreCheckedBeforeTheFlush(t *testing.T) {
	testenv.CheckOnly(t, "it takes seconds")
	target := startTarget(t)
	target.do("CONFIG SET proto-max-bulk-len 1mb")
	target.do("SET old 1")
	value := "\x80\x00\x10\x00\x01" + string(make([]byte, 1<<20+1))
	target.imports("--replace "+rdbPath(t, "\x01\x01k\x01", value, rdbEnd), "an element of", "proto-max-bulk-len", "exit 1")

	path := rdbPath(t, "\x00\x01k", value, rdbEnd)
	target.do("ACL SETUSER default -append")
	target.imports("--replace "+path, "needs more rights", "APPEND", "exit 1")
	target.replies("MGET old", "1")
	target.do("ACL SETUSER default +append")
	target.imports("--replace --verify "+path, "exit 0")

	target.do("CONFIG SET maxmemory 1700kb") // for the old value or the new one, but not both
	for target.report(path + " --merge --dry-run --skip-check memory").Nodes[0].Used < 1<<20 {
		target.do("BLPOP absent 0.25") // until the node's next sample
	}
	target.imports("--merge "+path, "does not fit", "exit 1")
}
