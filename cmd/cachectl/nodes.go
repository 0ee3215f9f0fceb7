package main

type nodesCmd struct{ watchFlags }

func (*nodesCmd) Help() string {
	return `Each node with the beginning of its id, by which other commands can name it, and with what it was started with. The slots, keys and
memory of the nodes are in cachectl status. With -o json, all that is known of them:

    cachectl nodes -o json | jq -r '.[].id'`
}

func (*nodesCmd) Run(e *env) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	if e.json {
		return e.writeJSON(s.Nodes)
	}
	rows := make([][]any, len(s.Nodes))
	for i, n := range s.Nodes {
		rows[i] = []any{shortID(n.ID), n.Addr, stateOf(n), n.PID, n.Weight, dash(n.Zone)}
	}
	e.table([]any{"id", "node", "state", "pid", "weight", "zone"}, rows)
	return nil
}

// dash replaces "" with "-", so that scripts can split columns on whitespace.
func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
