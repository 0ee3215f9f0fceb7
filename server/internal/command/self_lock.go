package command

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// CopyStringPair copies the strings in the keys of arguments 1 and 2 for a Slow and SelfLock handler, which then works
// without latches. It first waits for their size of the WorkBudget, and for the workBytes of strings of those lengths.
// If ok is false, the handler must return: it has a reply, such as errType for another type, or has hit a slot lock.
func CopyStringPair(c *Ctx, errType string, workBytes func(a, b int) int) (values [2][]byte, ok bool) {
	if c.nested() {
		return copyLatchedPair(c, errType)
	}
	set, ok := c.lockSet(c.Row)
	if !ok {
		return values, false
	}
	for {
		var items [2]store.Item
		var sizes [2]int
		c.KS.Lock(set)
		if c.KS.AnyTxnLocked() && c.hitsAnySlotLock(c.Row) {
			c.KS.Unlock(set)
			return values, false
		}
		strings := true
		for i := range items {
			if items[i] = c.KS.Lookup(c.Ref(1+i), c.Now, c.lookupMode(store.Touch|store.Count)); items[i].Exists() {
				strings = strings && items[i].Type() == store.TypeString
				sizes[i] = items[i].Len()
			}
		}
		need := sizes[0] + sizes[1] + workBytes(sizes[0], sizes[1])
		enough := strings && hasBudget(c, need)
		for i := range items {
			if enough || !strings { // emit keymiss only on the final attempt
				NotifyMiss(c, c.Ref(1+i), items[i])
			}
			if enough && sizes[i] > 0 {
				values[i] = bytes.Clone(items[i].Value())
			}
		}
		c.KS.Unlock(set)
		switch {
		case !strings:
			c.Out.Error(errType)
			return values, false
		case enough:
			return values, true
		case !AcquireBudget(c, need): // the strings may grow during the wait, so loop
			return values, false
		}
	}
}

// copyLatchedPair is CopyStringPair in a transaction or script, which holds the latches.
func copyLatchedPair(c *Ctx, errType string) (values [2][]byte, ok bool) {
	for i, it := range [...]store.Item{c.LookupRead(c.Ref(1)), c.LookupRead(c.Ref(2))} {
		if it.Exists() && it.Type() != store.TypeString {
			c.Out.Error(errType)
			return values, false
		}
		if it.Exists() {
			values[i] = bytes.Clone(it.Value()) // integers are formatted into a shared buffer
		}
	}
	return values, true
}
