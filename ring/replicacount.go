package ring

import "fmt"

// Agreed is the cluster's replica count per slot. The map stores it once it may differ from the nodes' flags.
type Agreed struct {
	Replicas int // 0..MaxReplicas
	Setting  int // the nodes' --replicas when Replicas was stored; if all change to a new value, that applies
}

// SetAgreed stores the replica count, which then stays in the map for good. That keeps out nodes below protocol level
// 3, which would skip the entire batch if it were still in the Raft log.
type SetAgreed struct{ Agreed }

func (c SetAgreed) apply(m *Map) error {
	if err := c.validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrChange, err)
	}
	m.Agreed = &c.Agreed
	return nil
}

func (a *Agreed) validate() error {
	if a.Replicas < 0 || a.Replicas > MaxReplicas || a.Setting < 0 || a.Setting > MaxReplicas {
		return fmt.Errorf("replica count %d, configured %d: the maximum is %d", a.Replicas, a.Setting, MaxReplicas)
	}
	return nil
}

func (c SetAgreed) encode(e *encoder) { e.agreed(&c.Agreed) }

func (e *encoder) agreed(a *Agreed) {
	e.uint(uint64(a.Replicas))
	e.uint(uint64(a.Setting))
}

func (d *decoder) agreed() *Agreed {
	return &Agreed{Replicas: int(d.uint(MaxReplicas, "replica count")), Setting: int(d.uint(MaxReplicas, "configured replica count"))}
}
