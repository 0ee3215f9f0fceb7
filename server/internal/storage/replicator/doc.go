package replicator

// This file has reasons that concern several files of the package. What everybody should know stands in docs/design.md.

// # Writes that are sent again
//
// When a link breaks, everything without a reply is sent again, and a write must not be done twice. So each write that goes to another node has an id: the
// origin (a random number of each loop), the number of the request, and the lowest number that has no reply yet. The primary records each answer until
// that lowest number has passed it. The record goes to the replicas with the last effect that the write has in a slot. So they have both, or neither.
//
//   - DEL and UNLINK run slot by slot when they have an id, because each slot must know how many keys were removed there.
//   - MSET sets all keys of a node at one moment. When it comes again, the slots that have a record are left out.
//   - FLUSHALL and its like have one id for all nodes. When a node fails, its slots are dealt out anew, and those with a record are left out.
//   - Bytes that are still unread on an old connection must not run once the new connection has repeated them. So connections have numbers, and
//     writes from an older one are refused.
//   - Commands that wait for a key have numbers of their own. One of them may have no reply for days, and would keep all later records.
//
// These requests still end with an error:
//
//   - a read, if a write of the same client to the same slot came behind it and may have been done: the read could see that write. While slots
//     move, the write of another client of the same node can cause this too, but only for a read in a pipeline;
//   - a write that finds no primary within --hold, or whose record had to be dropped for want of room: it may have been done;
//   - a write that waits while its loop sends 2^24 later ones: its origin gives it up;
//   - a write that cannot be cut, such as RENAME, if the new primary knows that it was done in some of its slots only;
//   - an MSET that was done in some slots, and is refused in the others for want of memory or of replicas.
//
// With --replicas 0 an empty slot moves without its records. A DEL that has emptied it, and is sent again in that moment, answers 0.
//
// Rejected: a number for each client connection instead of each loop, because the primary would keep a record for every client that ever was; and a record
// that follows the effect, because a stream that breaks between the two would have the write done twice.
