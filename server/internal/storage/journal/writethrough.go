package journal

import (
	"slices"
	"time"
)

// In write-through mode, a reply waits until the kernel has the records before it, so that it survives a kill of the
// process. It does not wait for a sync.
//
// An event loop writes those records itself, once per batch, because handing them to another thread and back costs
// more CPU time than the write. If it cannot, a goroutine does, and OnChange wakes the loop. Both may write while the
// writer syncs, or every sync would delay replies. They only append blocks to the current segment: whatever needs a
// sync of its own is left to the writer.

const (
	// maxInlineBytes is the most that WriteForReplies writes itself.
	maxInlineBytes = blockBytes
	// slowWrite is the duration of a write after which the next one is left to a goroutine.
	slowWrite = 5 * time.Millisecond
)

// SetWriteThrough makes the replies that follow a record wait until it is written, with any policy.
func (j *Journal) SetWriteThrough(on bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if was := j.mu.writeThrough; on && !was && j.mu.waits {
		j.writeNeeded.Store(j.mu.end)
	}
	j.mu.writeThrough = on
}

// RepliesAwaitWrite reports whether WriteForReplies or RequestWrite is due. It takes no lock.
func (j *Journal) RepliesAwaitWrite() bool { return j.writeNeeded.Load() > j.ReplyReleased() }

// WriteForReplies writes the records that replies wait for, or else does what RequestWrite does. It blocks for as long
// as the disk takes, and does not call OnChange for the caller's own replies.
func (j *Journal) WriteForReplies() {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case !j.RepliesAwaitWrite():
	case !j.mu.slow && j.mayAppend(maxInlineBytes):
		j.appendBlocks()
	default:
		j.requestWrite()
	}
}

// RequestWrite has the records that replies wait for written in the background, and returns the offset at which
// OnChange announces ReplyReleased.
func (j *Journal) RequestWrite() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.requestWrite()
	return j.mu.requested
}

func (j *Journal) requestWrite() {
	j.mu.requested = j.writeNeeded.Load()
	j.startRequestedWrite()
}

// startRequestedWrite runs under the lock, after each request and whenever the files become free.
func (j *Journal) startRequestedWrite() {
	mu := &j.mu
	switch {
	case mu.writtenTo >= mu.requested, mu.filesBusy, mu.appenderDue, !mu.recording:
	case mu.syncSince != 0 && j.mayAppend(maxSyncBytes):
		mu.appenderDue = true
		go j.runAppender()
	default:
		j.wakeWriter()
	}
}

// runAppender makes a requested write while the writer syncs.
func (j *Journal) runAppender() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.appenderDue = false; j.mayAppend(maxSyncBytes) {
		j.appendBlocks()
	} else {
		j.startRequestedWrite()
	}
}

// mayAppend reports whether another goroutine than the writer may write what is queued, given a limit in bytes.
func (j *Journal) mayAppend(limit int) bool {
	mu := &j.mu
	filesFree := !mu.filesBusy && !mu.writerWaits && !mu.closed
	if !filesFree || !mu.recording || j.syncNeeded.Load() > j.Released() {
		return false
	}
	size := mu.bytes + (len(mu.queue)+1)*blockHeaderSize
	return size <= limit && !slices.ContainsFunc(mu.queue, operation.isFunction) && j.files.appendsWithoutSync(size)
}

// appendBlocks writes what is queued, after mayAppend has allowed that.
func (j *Journal) appendBlocks() {
	j.mu.filesBusy = true
	defer j.freeFiles()
	j.take(&j.appended)
	j.runQueue(&j.appended)
	if j.releaseReplies() {
		j.opt.OnChange()
	}
	if j.mu.syncSince == 0 && j.muchUnsynced() {
		j.wakeWriter()
	}
}

// releaseReplies updates ReplyReleased, and reports whether a caller of RequestWrite must be told.
func (j *Journal) releaseReplies() (requested bool) {
	upTo := j.Released()
	if j.syncNeeded.Load() <= upTo {
		upTo = max(upTo, j.mu.writtenTo)
	}
	before := j.ReplyReleased()
	if upTo <= before {
		return false
	}
	j.replyReleased.Store(upTo)
	return before < j.mu.requested
}
