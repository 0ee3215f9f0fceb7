// Package survey lets any node speak for the whole cluster.
//
// A *topic* is a question that each node answers about itself, such as "your newest log lines". [All] asks every node at the same time.
// A *view* is what people are shown: a function that asks all nodes, and joins their answers. CLUSTER VIEW and the page show views, as JSON.
//
// Nothing here is on the way of a request for keys, and nothing here may be called on an event loop.
package survey

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
)

const (
	// Patience is how long [All] waits for a node, unless its context ends sooner.
	Patience = 2 * time.Second
	// MaxAnswer bounds what one node answers, in bytes of JSON. A topic that can have more to say answers in parts.
	MaxAnswer = 3 << 20
	// maxAsked bounds how many nodes one call of All asks at a time.
	maxAsked = 64
)

// Reasons for which a node gives no answer.
var (
	ErrDown    = errors.New("the node is down")
	ErrOlder   = errors.New("the node runs an older version")
	ErrTooLong = errors.New("the answer is too long")
)

// Member is a node of the cluster.
type Member struct {
	ID   ring.NodeID
	Addr string // where clients find it
	Down bool   // the leader says so
}

// Question is what one node asks another.
type Question struct {
	Topic string          `json:"topic"`
	Body  json.RawMessage `json:"body"`
}

// Reply is the answer to a Question.
type Reply struct {
	Unknown bool            `json:"unknown,omitempty"` // the node does not know the topic
	Body    json.RawMessage `json:"body,omitempty"`
}

// Cluster is how a node reaches the others.
type Cluster interface {
	// Members are the nodes of the map. This node is among them once it has been accepted.
	Members() []Member
	// Ask brings a question to [Node.Answer] on another node. It may bring it twice, so answering must do no harm the second time.
	Ask(ctx context.Context, to ring.NodeID, q *Question) (*Reply, error)
}

type handler func(ctx context.Context, from ring.NodeID, body []byte) (any, error)

// Node has the topics and views of one node. Any goroutine may use it.
type Node struct {
	self    Member
	cluster Cluster

	mu struct {
		sync.RWMutex
		topics, views map[string]handler
	}
}

// New makes a Node without topics and views. With a nil cluster the node is alone.
func New(self Member, cluster Cluster) *Node {
	n := &Node{self: self, cluster: cluster}
	n.mu.topics, n.mu.views = map[string]handler{}, map[string]handler{}
	return n
}

// Self is this node.
func (n *Node) Self() Member { return n.self }

// Members are all nodes. This node is always among them, and never down.
func (n *Node) Members() []Member {
	if n.cluster == nil {
		return []Member{n.self}
	}
	members := n.cluster.Members()
	for i := range members {
		if members[i].ID == n.self.ID {
			members[i].Down = false
			return members
		}
	}
	return append(members, n.self)
}

// Handle has fn answer a topic on this node. Questions and answers travel as JSON, so text that users have chosen must be a []byte in them.
func Handle[Q, A any](n *Node, topic string, fn func(ctx context.Context, from ring.NodeID, q Q) (A, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.topics[topic] = func(ctx context.Context, from ring.NodeID, body []byte) (any, error) {
		var q Q
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, fmt.Errorf("a malformed question about %s: %w", topic, err)
		}
		return fn(ctx, from, q)
	}
}

// Answer answers the question of a node.
func (n *Node) Answer(ctx context.Context, from ring.NodeID, q *Question) (*Reply, error) {
	if q == nil {
		return nil, errors.New("the question is empty")
	}
	n.mu.RLock()
	fn := n.mu.topics[q.Topic]
	n.mu.RUnlock()
	if fn == nil {
		return &Reply{Unknown: true}, nil
	}
	answer, err := fn(ctx, from, q.Body)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(answer)
	if len(body) > MaxAnswer {
		return nil, fmt.Errorf("%w: %d bytes about %s", ErrTooLong, len(body), q.Topic)
	}
	return &Reply{Body: body}, err
}

// One asks one node, which may be this one. It waits for Patience at most.
func One[A any](ctx context.Context, n *Node, to Member, topic string, q any) (answer A, err error) {
	if to.Down {
		return answer, ErrDown
	}
	question := &Question{Topic: topic}
	if question.Body, err = json.Marshal(q); err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	var reply *Reply
	if to.ID == n.self.ID {
		reply, err = n.Answer(ctx, to.ID, question)
	} else {
		reply, err = n.cluster.Ask(ctx, to.ID, question)
	}
	switch {
	case err != nil:
		return answer, err
	case reply == nil || reply.Unknown:
		return answer, ErrOlder
	}
	err = json.Unmarshal(reply.Body, &answer)
	return answer, err
}

// Said is what one node has answered, or why it has not.
type Said[A any] struct {
	Member
	Value A
	Err   error
}

// All asks every node, this one included, and returns their answers in the order of the members.
func All[A any](ctx context.Context, n *Node, topic string, q any) []Said[A] {
	members := n.Members()
	all := make([]Said[A], len(members))
	places := make(chan struct{}, maxAsked)
	var wg sync.WaitGroup
	for i, m := range members {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			all[i].Member = m
			all[i].Value, all[i].Err = One[A](ctx, n, m, topic, q)
		})
	}
	wg.Wait()
	return all
}

// Silent is a node that is missing from a view. Other tools rely on the names.
type Silent struct {
	Node  string `json:"node"` // its address
	Error string `json:"error"`
}

// Missing lists the nodes that have not answered. The list is never nil.
func Missing[A any](all []Said[A]) []Silent {
	missing := []Silent{}
	for i := range all {
		if err := all[i].Err; err != nil {
			missing = append(missing, Silent{all[i].Addr, err.Error()})
		}
	}
	return missing
}
