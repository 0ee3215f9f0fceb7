package planner

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func TestScratchWithoutAddressSpace(t *testing.T) {
	p := &Planner{Keyspace: store.New(store.Options{Hash: func([]byte) uint64 { return 0 }})}
	defer p.Close()
	failed, other := p.getScratch(), p.getScratch()
	failed.failed = true
	if failed.put(0, 0, nil) || !bytes.Equal(failed.run(new(call)), oomReply) {
		t.Error("a command ran although keys may be missing")
	}
	p.putScratch(failed)
	p.putScratch(other)
	if p.scratchPool.Get() != nil {
		t.Error("a pooled keyspace still holds address space")
	}
}
