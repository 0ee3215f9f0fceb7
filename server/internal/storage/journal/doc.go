// Package journal keeps an append-only log of opaque records on disk, for a node's slots. Package replication defines
// the records. docs/reference/journal.md describes the files.
//
// Appending copies a record to memory, and one goroutine writes and syncs. So no caller of [Journal.Reserve] waits for
// the disk. A caller that needs a record on disk compares offsets instead: see [Journal.Needed]. Only
// [Journal.WriteForReplies] writes on its caller's goroutine.
//
// A journal starts with a snapshot, which the caller appends like other records, between [Journal.BeginSnapshot] and
// [Journal.CommitSnapshot]. That one operation turns the journal on, compacts it, and repairs it:
//
//	      BeginSnapshot            CommitSnapshot
//	Off ---------------> Starting ---------------> OK <---.
//	                        |                      |      | BeginSnapshot, CommitSnapshot
//	                        '---- disk error ------'--> Failed
//
// A failed write or sync is never repeated, because the kernel may have dropped the pages. The files then keep what
// they had, which is a prefix of the log, until a new snapshot replaces them.
package journal
