package acl

import (
	"errors"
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

// moduleCategories maps the categories of modules to the names that rules store for them: the common prefix of
// their commands, and '*'. Older nodes would take an unknown category after '-' for all commands, but preserve and
// ignore such a name. It takes effect in a version that has the commands.
var moduleCategories = map[string]string{
	"array": "ar*", "bloom": "bf.*", "cms": "cms.*", "cuckoo": "cf.*", "json": "json.*", "search": "ft.*",
	"tdigest": "tdigest.*", "timeseries": "ts.*", "topk": "topk.*",
}

var errDatabases = errors.New("ringcache cannot restrict a user to some databases: use alldbs, and restrict keys or SELECT, as with -select +select|1")

// resolveModuleCategory completes a rule that names one of moduleCategories, in either spelling.
func (r *commandRule) resolveModuleCategory() {
	for category, stored := range moduleCategories {
		if r.name == "@"+category || r.name == stored {
			r.name, r.prefix = stored, strings.TrimSuffix(stored, "*")
		}
	}
}

// isModuleCommand reports whether name has the form of a module's command, such as json.get. config.set is rather a
// mistake for config|set.
func (t *Commands) isModuleCommand(name string) bool {
	module, command, _ := strings.Cut(name, ".")
	if _, isCommand := t.hasSub[module]; isCommand || command == "" {
		return false
	}
	return module != "" && module[0] != '@' && !strings.Contains(module, "|")
}

// checkDatabases reports whether a rule in lower case is about databases, and returns an error if it restricts them.
func checkDatabases(rule string) (found bool, err error) {
	if rule == "resetdbs" || strings.HasPrefix(rule, "db=") {
		return true, errDatabases
	}
	return rule == "alldbs", nil
}
