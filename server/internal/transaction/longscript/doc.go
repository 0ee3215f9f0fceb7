// Package longscript runs scripts beside the event loops: those that take long, and those whose keys have several owners.
//
// Such a script is a transaction: it has a goroutine, and no lock. Each command that it calls is a work of package across, whose steps the owners of the keys run. They
// keep the slots for the script until it has ended. Then all of it exists, or, if somebody has ended the script, nothing.
//
// A [Work] is what the transaction asks for the next steps. While the script computes, it answers txn.Later.
package longscript
