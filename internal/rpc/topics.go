package rpc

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
	// AskTimeout is how long [Ask] waits for a node, unless its context ends sooner.
	AskTimeout = 2 * time.Second
	// MaxReplySize limits one node's reply, in bytes of JSON and [Attachment]. A topic with more data must paginate.
	MaxReplySize = 3 << 20
	// maxParallelAsks limits the requests that one AskAll has in flight.
	maxParallelAsks = 64
)

// Errors returned by [Ask].
var (
	ErrDown         = errors.New("the node is down")
	ErrOlderVersion = errors.New("the node runs an older version")
	ErrTooLong      = errors.New("the response is too large")
)

// Member is a node of the cluster.
type Member struct {
	ID   ring.NodeID
	Addr string // client address
	Down bool   // the Raft leader considers the node down
}

// TopicRequest asks a node about a topic.
type TopicRequest struct {
	Topic string          `json:"topic"`
	Body  json.RawMessage `json:"body"`
}

// TopicReply answers a TopicRequest.
type TopicReply struct {
	Attachment // that of the answer

	Unknown bool            `json:"unknown,omitempty"` // the node does not know the topic
	Body    json.RawMessage `json:"body,omitempty"`
}

// Cluster gives a Registry access to the other nodes.
type Cluster interface {
	// Members returns the nodes in the cluster map, which includes this node once it has joined.
	Members() []Member
	// Ask delivers a request to [Registry.Answer] on another node, possibly twice.
	Ask(ctx context.Context, to ring.NodeID, q *TopicRequest) (*TopicReply, error)
}

type handler func(ctx context.Context, from ring.NodeID, body []byte) (any, error)

// Registry holds the topics and views of one node. It is safe for concurrent use.
//
// A topic is a question that each node answers about itself, such as its newest log lines. A view is a report on the
// whole cluster: it asks all nodes with [AskAll] and merges their answers.
type Registry struct {
	self    Member
	cluster Cluster

	mu struct {
		sync.RWMutex
		topics, views map[string]handler
	}
}

// NewRegistry returns an empty Registry. A nil cluster means that the node runs alone.
func NewRegistry(self Member, cluster Cluster) *Registry {
	r := &Registry{self: self, cluster: cluster}
	r.mu.topics, r.mu.views = map[string]handler{}, map[string]handler{}
	return r
}

// Self returns this node.
func (r *Registry) Self() Member { return r.self }

// Members returns all nodes. This node is always included, and never marked down.
func (r *Registry) Members() []Member {
	if r.cluster == nil {
		return []Member{r.self}
	}
	members := r.cluster.Members()
	for i := range members {
		if members[i].ID == r.self.ID {
			members[i].Down = false
			return members
		}
	}
	return append(members, r.self)
}

// HandleTopic registers fn to answer a topic on this node. Questions and answers are encoded as JSON, so they must
// hold user-supplied text as []byte. An answer may have an [Attachment].
func HandleTopic[Q, A any](r *Registry, topic string, fn func(ctx context.Context, from ring.NodeID, q Q) (A, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.topics[topic] = func(ctx context.Context, from ring.NodeID, body []byte) (any, error) {
		var q Q
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, fmt.Errorf("malformed %s request: %w", topic, err)
		}
		return fn(ctx, from, q)
	}
}

// Answer runs the local handler of the requested topic.
func (r *Registry) Answer(ctx context.Context, from ring.NodeID, q *TopicRequest) (*TopicReply, error) {
	if q == nil {
		return nil, errors.New("empty request")
	}
	r.mu.RLock()
	fn := r.mu.topics[q.Topic]
	r.mu.RUnlock()
	if fn == nil {
		return &TopicReply{Unknown: true}, nil
	}
	answer, err := fn(ctx, from, q.Body)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(answer)
	raw, rawSize := attachmentOf(answer)
	if size := len(body) + rawSize; size > MaxReplySize {
		return nil, fmt.Errorf("%w: %d bytes for %s", ErrTooLong, size, q.Topic)
	}
	return &TopicReply{Attachment: Attachment{raw}, Body: body}, err
}

// Ask asks one node, which may be this one, about a topic. It waits for at most AskTimeout.
func Ask[A any](ctx context.Context, r *Registry, to Member, topic string, q any) (answer A, err error) {
	if to.Down {
		return answer, ErrDown
	}
	question := &TopicRequest{Topic: topic}
	if question.Body, err = json.Marshal(q); err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	var reply *TopicReply
	if to.ID == r.self.ID {
		reply, err = r.Answer(ctx, to.ID, question)
	} else {
		reply, err = r.cluster.Ask(ctx, to.ID, question)
	}
	switch {
	case err != nil:
		return answer, err
	case reply == nil || reply.Unknown:
		return answer, ErrOlderVersion
	}
	if err = json.Unmarshal(reply.Body, &answer); err == nil {
		err = attach(&answer, reply.Raw)
	}
	return answer, err
}

// Result is one node's answer, or the reason why there is none.
type Result[A any] struct {
	Member
	Value A
	Err   error
}

// AskAll asks every node, this one included, and returns their answers in the order of the members.
func AskAll[A any](ctx context.Context, r *Registry, topic string, q any) []Result[A] {
	return Collect(r.Members(), maxParallelAsks, func(m Member) (A, error) { return Ask[A](ctx, r, m, topic, q) })
}

// Collect broadcasts ask to members, at most parallel at a time, and returns the results in the order of the members.
// ask must limit its own duration, as Ask does.
func Collect[A any](members []Member, parallel int, ask func(Member) (A, error)) []Result[A] {
	all := make([]Result[A], len(members))
	call := func(_ context.Context, m Member) (A, error) { return ask(m) }
	Broadcast(context.Background(), members, Limits{Parallel: parallel}, call, func(i int, answer A, err error) {
		all[i] = Result[A]{members[i], answer, err}
	})
	return all
}

// MissingNode is a node that did not answer for a cluster-wide report. Other tools rely on the JSON field names.
type MissingNode struct {
	Node  string `json:"node"` // the node's client address
	Error string `json:"error"`
}

// Missing lists the nodes that have not answered. The list is never nil.
func Missing[A any](all []Result[A]) []MissingNode {
	missing := []MissingNode{}
	for i := range all {
		if err := all[i].Err; err != nil {
			missing = append(missing, MissingNode{all[i].Addr, err.Error()})
		}
	}
	return missing
}
