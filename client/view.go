package client

import (
	"context"
	"encoding/json"
	"fmt"
)

// Silent is a node that did not reply to a cluster-wide query.
type Silent struct {
	Node  string `json:"node"` // the node's address
	Error string `json:"error"`
}

// View runs CLUSTER VIEW and decodes the reply into view. query is encoded as JSON and may be nil.
func (c *Conn) View(ctx context.Context, name string, query, view any) error {
	text, err := json.Marshal(query)
	if err != nil {
		return fmt.Errorf("encoding the query for view %s: %w", name, err)
	}
	v, err := c.Do(ctx, "CLUSTER", "VIEW", name, string(text))
	if err != nil {
		return err
	}
	answer, err := v.Text()
	if err == nil {
		err = json.Unmarshal([]byte(answer), view)
	}
	if err != nil {
		return fmt.Errorf("decoding view %s: %w", name, err)
	}
	return nil
}
