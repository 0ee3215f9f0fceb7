package slowlog

import (
	"strings"
	"time"
)

// Client identifies the sender of a slow command. All entries of one request share it.
type Client struct {
	named      chan struct{} // closed when the fields below are set
	addr, name string
}

const (
	// Unknown is the address shown for an unidentified client, as Redis does for its internal clients.
	Unknown = "?:0"
	// MaxName bounds a client's address and its name in an entry, in bytes.
	MaxName = 256
	// nameTimeout is how long after a command readers wait for another node to identify its client.
	nameTimeout = time.Second
)

// NewClient returns a client that is not yet identified.
func NewClient() *Client { return &Client{named: make(chan struct{})} }

// Identify sets the client's address (empty if unknown) and name. It must not be called twice.
func (c *Client) Identify(addr, name string) {
	c.addr, c.name = strings.Clone(addr[:min(len(addr), MaxName)]), strings.Clone(name[:min(len(name), MaxName)])
	close(c.named)
}

// await returns the client's address and name, waiting until deadline for Identify.
func (c *Client) await(deadline time.Time) (addr, name string) {
	if !c.isNamed() {
		select {
		case <-c.named:
		case <-time.After(time.Until(deadline)):
		}
	}
	if !c.isNamed() || c.addr == "" {
		return Unknown, ""
	}
	return c.addr, c.name
}

func (c *Client) isNamed() bool {
	select {
	case <-c.named:
		return true
	default:
		return false
	}
}
