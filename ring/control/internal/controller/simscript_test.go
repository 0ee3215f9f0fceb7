package controller

import (
	"fmt"
	"strconv"
	"time"
)

// simScript runs the scripts that begin with "cluster". Time passes only in run and quiet.
//
//	cluster REPLICAS a b:zone=z ...  starts the nodes; a leads and has all slots; clients write to simSlots
//	crash|start|stop|cont NODE       controls the process; stop and cont are SIGSTOP and SIGCONT
//	cut|heal NODE                    starts or ends a partition
//	leave NODE                       starts a graceful shutdown
//	quit NODE [500ms]                exits after the delay if approved; prints the slots that still need the node
//	lost 10s                         sets LostSlotsAfter
//	gossip 2s                        sets gossip's failure detection time; the default is 0
//	lead b                           changes the leader
//	run 5s                           advances time and prints the decisions
//	quiet 5s                         advances time and prints the slot counts
//	settled                          checks that all slots are served and replicated
//	rebalance 0-9=b:ac 10=c          starts a rebalance with goals SLOTS=PRIMARY:REPLICAS
//	cancel a                         cancels the rebalance
//	progress                         prints the rebalance's progress
//	slot N                           prints a slot
type simScript struct{ s *sim }

func (x *simScript) run(args []string) (out []string, err error) {
	cmd, args := args[0], args[1:]
	if cmd == "cluster" {
		replicas, _ := strconv.Atoi(args[0])
		x.s, err = newSim(replicas, args[1:]...)
		return nil, err
	}
	s := x.s
	switch cmd {
	case "run", "quiet":
		d, err := time.ParseDuration(args[0])
		s.log = nil
		for end := s.Now + d; s.Now < end && err == nil; {
			if err = s.step(); err == nil {
				err = s.checkLeases()
			}
		}
		if cmd == "quiet" {
			s.log = nil
			for i, c := range s.Map.Counts() {
				s.log = append(s.log, fmt.Sprintf("%s: primary of %d, replica of %d, in sync %d", name(s.Map.Nodes[i].ID), c.Primaries, c.Replicas, c.InSync))
			}
		}
		return s.log, err
	case "settled":
		return nil, s.checkSettled()
	case "rebalance":
		return nil, s.rebalance(args)
	case "progress":
		r := s.Map.Rebalance
		return []string{fmt.Sprintf("%v, %d of %d slots", r.State, s.Map.Progress().Slots, r.Slots)}, nil
	case "quit":
		var after time.Duration
		if len(args) > 1 {
			if after, err = time.ParseDuration(args[1]); err != nil {
				return nil, err
			}
		}
		left, err := s.quit(s.nodes[id(args[0])], after)
		return []string{fmt.Sprintf("%d slots left", left)}, err
	case "lost":
		s.LostSlotsAfter, err = time.ParseDuration(args[0])
		return nil, err
	case "gossip":
		s.gossip, err = time.ParseDuration(args[0])
		return nil, err
	case "slot":
		n, err := strconv.Atoi(args[0])
		if err != nil {
			return nil, err
		}
		return []string{showSlot(s.Map, n)}, nil
	case "lead":
		s.elect(s.nodes[id(args[0])])
		return nil, nil
	}
	return nil, s.event(cmd, s.nodes[id(args[0])])
}
