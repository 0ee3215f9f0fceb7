package sentinel

import (
	"time"

	"github.com/ringcache/ringcache/server/resp"
)

// Limits of one connection. Sizes are in bytes. docs/reference/sentinel.md lists them.
const (
	maxRequest       = 8 << 10
	maxArgs          = 1 + maxSubscriptions
	maxSubscriptions = 64  // channels and patterns together
	maxName          = 128 // of a channel or pattern, and of each name that CLIENT LIST shows
	maxQueued        = 16  // announcements that wait to be written
	flushAt          = 16 << 10

	// maxListed limits the reply to SENTINEL SENTINELS, because some clients connect to every sentinel in it.
	maxListed = 32

	// maxListedClients limits the reply to CLIENT LIST.
	maxListedClients = 1000

	// minHandshakes is how many TLS handshakes may run while clients have all connections.
	minHandshakes = 16

	loginTimeout = 10 * time.Second
	writeTimeout = 10 * time.Second
	closeTimeout = 100 * time.Millisecond // for the last output of a connection that the server closes
	acceptRetry  = 100 * time.Millisecond
)

var requestLimits = resp.Limits{Bulk: maxRequest, Args: maxArgs, Inline: maxRequest, Buffer: maxRequest}
