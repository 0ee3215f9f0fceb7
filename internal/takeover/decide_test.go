package takeover

import (
	"strings"
	"testing"
)

// factsOf parses a list of words such as "ran journal rdb=new".
func factsOf(t *testing.T, words string) (f Facts) {
	standings := map[string]Standing{"new": New, "ignored": Ignored, "older": Older, "loaded": Loaded, "saved": Saved}
	flags := map[string]*bool{
		"join": &f.Joins, "yes": &f.ChoseAOF, "no": &f.DeclinedAOF, "rules": &f.HasRules, "nosave": &f.NoSave,
		"ran": &f.HasRun, "peers": &f.HasPeers, "journal": &f.HasJournal, "watched": &f.Watched, "unfinished": &f.Unfinished,
		"handback": &f.HandedBack,
	}
	for word := range strings.FieldsSeq(words) {
		switch name, value, _ := strings.Cut(word, "="); {
		case name == "rdb":
			f.RDB = standings[value]
		case name == "aof":
			f.AOF = standings[value]
		case flags[name] == nil:
			t.Fatalf("unknown word %q", word)
		default:
			*flags[name] = true
		}
	}
	return f
}

func TestDecide(t *testing.T) {
	for _, c := range []struct {
		name, facts string
		action      Action
		file        File
	}{
		{"an empty directory", "rules", Leave, NoFile},
		{"a snapshot", "rdb=new", Adopt, RDB},
		{"a snapshot, although Redis would start empty", "yes rdb=new", Adopt, RDB},
		{"append-only files", "yes rdb=new aof=new", Adopt, AOF},
		{"append-only files that Redis would ignore", "rdb=new aof=new", Adopt, RDB},
		{"only append-only files", "aof=new", Adopt, AOF},
		{"declined append-only files", "no aof=new", Leave, NoFile},
		{"a joining node", "join rdb=new", Leave, NoFile},

		{"a restart", "ran watched journal rules rdb=loaded", Leave, NoFile},
		{"a restart after a save", "ran watched journal rules rdb=saved", Leave, NoFile},
		{"a copied backup, or Redis's next snapshot", "ran watched journal rules rdb=new", Adopt, RDB},
		{"a copied backup without a journal", "ran watched nosave rdb=new", Adopt, RDB},
		{"a copied backup under appendonly yes", "ran watched journal yes rdb=new", Leave, NoFile},
		{"Redis's next append-only files", "ran watched journal yes rdb=new aof=new", Adopt, AOF},
		{"new append-only files that Redis would ignore", "ran watched journal rules aof=new", Leave, NoFile},
		{"append-only files that were not renamed", "ran watched journal yes aof=loaded", Leave, NoFile},
		{"a file that an older version has run beside", "ran journal rules rdb=new", Leave, NoFile},
		{"that file at the next start", "ran watched journal rules rdb=ignored", Leave, NoFile},
		{"that file without a journal", "ran watched rules rdb=ignored", Leave, NoFile},
		{"a member of a cluster", "ran watched peers journal rules rdb=new", Leave, NoFile},

		{"the last save, after CONFIG SET appendonly no", "ran watched rules rdb=saved", Restore, RDB},
		{"the last save of an older version", "ran rules rdb=saved", Restore, RDB},
		{"the last save under appendonly yes", "ran watched yes rules rdb=saved aof=loaded", Restore, RDB},
		{"a save that Redis would have renewed", "ran watched rdb=saved", Leave, NoFile},
		{"a file that came with the loaded append-only files", "ran watched yes nosave rdb=older", Leave, NoFile},
		{"SHUTDOWN SAVE", "ran watched nosave rdb=saved", Restore, RDB},
		{"a file that Redis would load at each start", "ran watched nosave rdb=loaded", Restore, RDB},
		{"a file that Redis would have renewed", "ran watched rdb=loaded", Leave, NoFile},
		{"a member's last save", "ran peers rules rdb=saved", Leave, NoFile},

		{"a handback", "ran journal handback rules rdb=saved aof=new", Adopt, RDB},
		{"a handback to a Redis with appendonly yes", "ran journal handback yes rdb=new aof=new", Adopt, AOF},
		{"a handback whose append-only files Redis has not used", "ran journal handback yes rdb=new aof=older", Adopt, RDB},
		{"a handback of only a snapshot", "ran journal handback yes rdb=new", Adopt, RDB},
		{"a handback whose files are gone", "ran journal handback yes", Leave, NoFile},

		{"a killed takeover", "ran watched unfinished journal yes aof=new", Repeat, AOF},
		{"a killed takeover whose file is gone", "ran watched unfinished journal", Repeat, NoFile},
	} {
		if got := Decide(factsOf(t, c.facts)); got.Action != c.action || got.File != c.file || got.Reason == "" {
			t.Errorf("%s (%s): got %+v, want action %d and file %d", c.name, c.facts, got, c.action, c.file)
		}
	}
}

// TestOnlyANewFileDisplacesAJournal tries all facts of a start that follows a finished one.
func TestOnlyANewFileDisplacesAJournal(t *testing.T) {
	const standings = int(Saved) + 1
	for n := range standings * standings << 7 {
		bit := func(i int) bool { return n>>i&1 != 0 }
		f := Facts{
			Joins: bit(0), ChoseAOF: bit(1), DeclinedAOF: bit(2), HasRules: bit(3), NoSave: bit(4), HasPeers: bit(5), Watched: bit(6),
			RDB: Standing(n >> 7 % standings), AOF: Standing(n >> 7 / standings), HasRun: true, HasJournal: true,
		}
		p := Decide(f)
		isNew := p.File == RDB && f.RDB == New || p.File == AOF && f.AOF == New
		if mayLoad := isNew && f.Watched && !f.Joins && !f.HasPeers; p.Action != Leave && (p.Action != Adopt || !mayLoad) {
			t.Fatalf("%+v: %+v", f, p)
		}
	}
}
