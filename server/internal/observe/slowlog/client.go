package slowlog

import (
	"strings"
	"time"
)

// Client is who has sent a slow command. The entries of one request have the same.
type Client struct {
	named      chan struct{} // closed when the fields below are set
	addr, name string
}

const (
	// Unknown is the address of a client that nobody could name. Redis shows the same for its own clients.
	Unknown = "?:0"
	// MaxName bounds a client's address and its name in an entry, in bytes.
	MaxName = 256
	// namePatience is how long after a command its entry may wait for another node to name the client.
	namePatience = time.Second
)

// NewClient returns a client without a name.
func NewClient() *Client { return &Client{named: make(chan struct{})} }

// Name says who the client is. It is called once at most. An empty address says that nobody knows.
func (c *Client) Name(addr, name string) {
	c.addr, c.name = strings.Clone(addr[:min(len(addr), MaxName)]), strings.Clone(name[:min(len(name), MaxName)])
	close(c.named)
}

// await returns who the client is. It waits for that until a deadline.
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
