// Package resp implements the Redis serialization protocol. It parses requests ([Reader]), writes RESP2 and RESP3
// replies ([Writer]), delimits replies ([ReplyLen]), and defines common error texts. It does no I/O.
//
// Requests are untrusted. Every length has a limit, memory is allocated only for bytes that have arrived, and no byte
// is parsed twice, however the input is fragmented. Invalid input gets the same error as from Redis 7.0. The writer
// uses redcon where its output matches Redis; redcon's readers are not used, because they have no limits.
package resp
