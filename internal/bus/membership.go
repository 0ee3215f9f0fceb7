package bus

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net"
)

// A failed handshake does not say whether the peer is a member with other credentials, or an unrelated process at a
// member's old address. A membership query tells them apart. It is a plaintext hello, which a listener answers in every
// TLS mode before it closes the connection. The hello has a salted hash in place of the cluster ID, and the answer is
// one status, so neither side learns an ID. The answer is not authenticated, and must never grant access.

const (
	kindMembership  Kind = 'M'
	labelMembership      = "ringcache bus 1 membership"
)

// errMembershipQuery ends the handshake of a connection whose query has been answered.
var errMembershipQuery = errors.New("the peer only asked whether this node is in its cluster")

// Membership is the result of a membership query.
type Membership uint8

// The results.
const (
	NotMember   Membership = iota // no node of the cluster has answered
	Member                        // the peer is in the cluster
	MaybeMember                   // the peer is a node, but its version does not know the query
)

// QueryMembership asks the process at a bus address whether it is in id's cluster. It needs no credentials.
func QueryMembership(ctx context.Context, addr string, id Identity) Membership {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	nc, err := id.Net().Dial(ctx, addr)
	if err != nil {
		return NotMember
	}
	defer CloseWith(ctx, nc)()
	return queryMembership(nc, id.ClusterID())
}

func queryMembership(nc net.Conn, cluster string) Membership {
	h := hello{Kind: kindMembership, Node: "-"}
	_, _ = rand.Read(h.Nonce[:]) // never fails
	h.Cluster = h.hashOf(cluster)
	if _, err := nc.Write(h.bytes()); err != nil {
		return NotMember
	}
	switch c, _, err := readChallenge(nc); {
	case err != nil:
	case c.Status == statusMember:
		return Member
	case c.Status == statusOK, c.Status == statusSecret, c.Status == statusVersion:
		return MaybeMember
	}
	return NotMember
}

// answerMembership replies to the query h, and returns errMembershipQuery.
func answerMembership(nc net.Conn, h *hello, cluster string) error {
	c := challenge{Status: statusCluster}
	if cluster != "" && h.Cluster == h.hashOf(cluster) {
		c.Status = statusMember
	}
	_, _ = nc.Write(c.bytes())
	return errMembershipQuery
}

func (h *hello) hashOf(cluster string) string {
	return hex.EncodeToString(proof([]byte(cluster), labelMembership, h.Nonce[:]))
}
