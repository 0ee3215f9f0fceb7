package acl

import (
	"errors"
	"slices"
	"strings"
)

// Rules from Redis 8, Valkey and their modules may name what ringcache lacks. Those rules decide nothing here.

// foreignCommands are the commands of Redis up to 8.8 and Valkey up to 9.1 that Redis 7.2 lacks, and that may have no
// row. Rules keep these names, which every version with users stores and ignores.
var foreignCommands = strings.Fields(`
	arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring
	arscan arseek arset trimslots vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr
	vsim clusterscan client|capa client|import-source cluster|cancelslotmigrations cluster|flushslot
	cluster|getslotmigrations cluster|migrateslots cluster|migration cluster|syncslots`)

// foreignCategories have no command of ringcache. Rules that name one are not stored, because a node takes an unknown
// category after '-' for all commands, and so older nodes would lock the user out.
var foreignCategories = strings.Fields(`@array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk`)

var errDatabases = errors.New("ringcache cannot restrict a user to some databases: use alldbs, and restrict keys or SELECT, as with -select +select|1")

// isModuleCommand reports whether name has the form of a module's command, such as json.get.
func isModuleCommand(name string) bool {
	module, command, _ := strings.Cut(name, ".")
	return module != "" && command != "" && module[0] != '@' && !strings.Contains(module, "|")
}

// checkForeign reports whether a rule in lower case has no effect, or returns why ringcache cannot enforce it.
func checkForeign(rule string) (noEffect bool, err error) {
	switch {
	case rule == "resetdbs", strings.HasPrefix(rule, "db="):
		return false, errDatabases
	case rule[0] == '+', rule[0] == '-':
		return slices.Contains(foreignCategories, rule[1:]), nil
	}
	return rule == "alldbs", nil
}
