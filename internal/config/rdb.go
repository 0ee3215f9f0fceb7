package config

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Redis keeps its keys on disk through RDB files. Here the journal does that, so save rules turn it on. The RDB file
// remains for backup jobs.

// The names of the settings that decide on persistence.
const (
	SaveSetting       = "save"
	AppendOnlySetting = "appendonly"
	dbFilenameSetting = "dbfilename"
	protectedSetting  = "enable-protected-configs"
)

// redisSaveRules are the rules of a Redis 7 whose configuration has none.
const redisSaveRules = "3600 1 300 100 60 10000"

// SaveRule asks for an RDB file once both that time has passed and that many changes were made.
type SaveRule struct {
	After   time.Duration
	Changes uint64
}

// SaveRules returns the rules of the setting save.
func (c *Config) SaveRules() []SaveRule { return parseSaveRules(c.Save) }

// DefaultSaveRules returns the rules that a Redis with these settings would have although they state none.
func (c *Config) DefaultSaveRules() []SaveRule {
	if c.Save != "" || c.NoSave {
		return nil
	}
	return parseSaveRules(redisSaveRules)
}

// parseSaveRules saturates at about 68 years, and at 2^64-1 changes.
func parseSaveRules(text string) (rules []SaveRule) {
	for words := strings.Fields(text); len(words) >= 2; words = words[2:] {
		seconds, _ := strconv.ParseInt(words[0], 10, 32) // the setting's shape allows only digits
		changes, _ := strconv.ParseUint(words[1], 10, 64)
		rules = append(rules, SaveRule{time.Duration(seconds) * time.Second, changes})
	}
	return rules
}

// WantsRDB reports whether the settings ask for an RDB file, even if none exists yet.
func (c *Config) WantsRDB() bool { return c.Save != "" || c.NamesRDB }

// resolveSave lets save rules turn the journal on. given names the settings of all sources, and values has their text.
func (c *Config) resolveSave(given []string, values map[string]string) {
	saysSave := slices.Contains(given, SaveSetting) || c.IsDefaulted(SaveSetting)
	c.NoSave = saysSave && c.Save == ""
	c.ChoseAOF, c.DeclinedAOF = c.AppendOnly == Yes, c.NoAppendOnly
	hasFile, clustered := c.File != "" || c.ReadStdin, values["cluster-enabled"]
	c.DeclinedCluster = strings.EqualFold(clustered, "no") || hasFile && clustered == ""
	if hasFile && !saysSave {
		if values[dbFilenameSetting] != "" { // as in the redis.conf that Redis ships
			c.Save = redisSaveRules
		}
		c.OmitsSave = c.AppendOnly != Yes && (c.Save != "" || !isOwnFile(values))
	}
	c.applySaveRules()
}

func (c *Config) applySaveRules() {
	if c.Save != "" {
		c.AppendOnly, c.NoAppendOnly = Yes, false
	}
}

// UseDefaultSaveRules gives a Config with OmitsSave the rules that Redis would have.
func (c *Config) UseDefaultSaveRules() {
	c.Save = redisSaveRules
	c.applySaveRules()
}

// SaveWarning returns the warning for a config file that relies on Redis's default save rules, or "". journalOn says
// whether the cluster keeps journals, which it may do for other reasons.
func (c *Config) SaveWarning(journalOn bool) string {
	switch {
	case !c.OmitsSave:
	case c.Save != "":
		return `the config file has no save line, so Redis's default rules apply, and turn the journal on: ` +
			`add appendonly yes to confirm that, or save '' for a cache without persistence`
	case !journalOn:
		return `the config file has no save line: Redis would keep the keys on disk by default, but here a restart of all nodes loses them: ` +
			`add appendonly yes to keep them, or save '' to confirm that`
	}
	return ""
}

// isOwnFile reports whether a config file was written for ringcache, because it has what no Redis accepts.
func isOwnFile(values map[string]string) bool {
	has := func(name string) bool { return values[name] != "" }
	return strings.HasSuffix(values["maxmemory"], "%") ||
		slices.ContainsFunc([]string{"new-cluster-density", "join", "bootstrap-expect", "replicas", "cluster-secret", "cluster-secret-file", "http-port"}, has)
}

// SaveRulesFile marks the data directory of a node that has had save rules.
const SaveRulesFile = "save-rules"

// ownFiles are the names that a node uses in its data directory, besides hidden, .json and .tmp files.
var ownFiles = []string{"lock", "raft.db", "snapshots", "journal", "cluster-users", "user-files", "password-required", "crash.txt", "last-crash.txt", SaveRulesFile}

// checkDBFilename keeps SAVE from writing anywhere but to a file of its own in the data directory.
func (c *Config) checkDBFilename() error {
	name := strings.ToLower(c.DBFilename) // some file systems ignore case
	if name == "" {
		return nil
	} else if strings.ContainsAny(name, `/\`) {
		return errors.New("dbfilename can't be a path, just a filename")
	}
	reserved := name[0] == '.' || slices.Contains(ownFiles, name) || slices.Contains([]string{".json", ".tmp"}, filepath.Ext(name))
	if reserved {
		return fmt.Errorf("dbfilename %s is reserved for the node's own files", printable(c.DBFilename))
	}
	for _, s := range settings() {
		isPath := strings.HasSuffix(s.name, "file") || s.name == "unixsocket" || s.name == "config"
		if isPath && s.noEffectReason == "" && strings.EqualFold(filepath.Base(s.format(s.fieldOf(c))), name) {
			return fmt.Errorf("dbfilename %s is also the name of the file of --%s", printable(c.DBFilename), s.name)
		}
	}
	return nil
}

// resolveDBFilename ignores a name that SAVE must not write to. Version 0.3.0 wrote no file and accepted any name, so
// such a node must still start.
func (c *Config) resolveDBFilename(given *sources) {
	_, c.NamesRDB = given.values[dbFilenameSetting]
	_, c.ChoseProtection = given.text(protectedSetting)
	err := c.checkDBFilename()
	if err == nil {
		return
	}
	c.Notes = append(c.Notes, Note{slog.LevelWarn, fmt.Sprintf("%v: the node neither loads nor writes %s", err, printable(c.DBFilename))})
	c.DBFilename, c.NamesRDB = Default().DBFilename, false
	if c.checkDBFilename() != nil {
		c.DBFilename = ""
	}
}

// renameRDB completes a CONFIG SET that has changed dbfilename. The command itself checks where its client is.
//
// Redis protects the setting because another program may run the file, but none runs a NAME.rdb. Version 0.3.0 accepted
// any name without effect, so the other names are only ignored, unless the operator has chosen a protection.
func (c *Config) renameRDB(former string) error {
	if c.ChoseProtection && c.EnableProtectedConfigs == "no" {
		return setError(dbFilenameSetting, "can't set protected config")
	}
	if isHarmless := filepath.Ext(c.DBFilename) == ".rdb" && c.checkDBFilename() == nil; !isHarmless && !c.ChoseProtection {
		c.Notes = append(c.Notes, Note{slog.LevelWarn, fmt.Sprintf("CONFIG SET dbfilename %s has no effect, and saves still go to %s: "+
			"choose a name that ends in .rdb, without a path", printable(c.DBFilename), printable(former))})
		c.DBFilename = former
		return nil
	}
	c.NamesRDB = true
	return nil
}
