package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// showPersistence prints the line of status about the settings for persistence, unless the node does not report them.
func (e *env) showPersistence(s *client.Status) {
	switch p := s.Persistence; {
	case p.AppendOnly:
		fmt.Fprintf(e.stdout, "journal on, appendfsync %s\n", plain(p.AppendFsync))
	case p.AppendFsync != "":
		fmt.Fprintln(e.stdout, "journal off")
	}
}

func hasJournals(s *client.Status) bool {
	return slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return n.Journal.State != "" })
}

// journalOf returns the state of a node's journal as one word.
func journalOf(j client.JournalStatus) any {
	switch {
	case j.State == "":
		return ""
	case j.State == client.JournalOK:
		return painted{j.State, green}
	case j.State == client.JournalFailed:
		return painted{j.State, red}
	case j.State == client.JournalLoading:
		return painted{fmt.Sprintf("loading:%d%%", j.Percent), yellow}
	case j.Problem != "":
		return painted{"damaged", red}
	}
	return painted{j.State, yellow}
}

// journalNotes is the part of statusNotes about persistence.
func journalNotes(s *client.Status) (notes []string) {
	if w := s.Waiting; w.Slots > 0 {
		next := "Follow the progress with `cachectl wait`."
		if w.Stuck > 0 {
			next = "`cachectl recover --dry-run` shows what going on without the missing copies would lose."
		}
		notes = append(notes, fmt.Sprintf("Waiting for their data: slots %s. Requests for them fail. %s", strings.ReplaceAll(w.Ranges, ",", ", "), next))
	}
	var starting []string
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case n.Journal.State == client.JournalFailed:
			notes = append(notes, fmt.Sprintf("The journal of %s has failed: %s. Slots with replicas fail over, and writes to the node's other slots "+
				"get MISCONF. Free up or repair the disk; the node retries automatically.", n.Addr, n.Journal.Problem))
		case n.Journal.Problem != "":
			notes = append(notes, fmt.Sprintf("The journal of %s is damaged: %s. Good copies on other nodes take precedence. Check the disk.", n.Addr, n.Journal.Problem))
		case n.Journal.State == client.JournalStarting:
			starting = append(starting, n.Addr)
		}
	}
	if len(starting) > 0 {
		notes = append(notes, fmt.Sprintf("The keys of %s are not on disk until the first snapshot is complete. Run `cachectl wait`.", few(starting)))
	}
	return notes
}

// journalSummary is the part of summary about persistence.
func journalSummary(s *client.Status) (text string) {
	for _, state := range []string{client.JournalLoading, client.JournalStarting, client.JournalFailed} {
		var nodes []string
		for i := range s.Nodes {
			switch n := &s.Nodes[i]; {
			case n.Journal.State != state:
			case state == client.JournalLoading:
				nodes = append(nodes, fmt.Sprintf("%s (%d%%)", n.Addr, n.Journal.Percent))
			case state == client.JournalFailed:
				nodes = append(nodes, fmt.Sprintf("%s (%s)", n.Addr, n.Journal.Problem))
			default:
				nodes = append(nodes, n.Addr)
			}
		}
		if len(nodes) > 0 {
			text += fmt.Sprintf(", journal %s on %s", state, plain(few(nodes)))
		}
	}
	if s.Waiting.Slots > 0 {
		text += "; " + plain(s.WaitingText())
	}
	if why := s.Persistence.Pending; why != "" {
		text += "; " + plain(why)
	}
	return text
}
